# Three nodes, each with a disk of its own:
#
#   docker build -t REGISTRY/coordsvc . && docker push REGISTRY/coordsvc     (and name it below)
#   kubectl apply -f deploy/kubernetes/coordsvc.yaml
#   kubectl exec coordsvc-0 -- coordctl doctor
#
# Programs in the cluster connect to coord://coordsvc.NAMESPACE (ZooKeeper's to the same, port 2181).
# Who reaches port 2281 or 8181 controls the cluster: the NetworkPolicy keeps both to its pods, if the
# network of your cluster heeds such policies. docs/operations.md has TLS for all of them.
# docs/operations.md also tells how to take a backup, and to add a member: more replicas alone do not.
apiVersion: v1
kind: Service
metadata:
  name: coordsvc
  labels: {app: coordsvc}
spec:
  selector: {app: coordsvc}
  ports:
    - {name: client, port: 2181}
---
# Gives each pod a name. They must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: coordsvc-members
  labels: {app: coordsvc}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: coordsvc}
  ports:
    - {name: client, port: 2181}
    - {name: peer, port: 2281}
    - {name: http, port: 8181}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: coordsvc
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: coordsvc}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: coordsvc
spec:
  podSelector:
    matchLabels: {app: coordsvc}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 2181}
    - from:
        - podSelector:
            matchLabels: {app: coordsvc}
      ports:
        - {port: 2281}
        - {port: 8181}
    # For Prometheus, with your names. Set an admin token first: the port serves backups too.
    # - from:
    #     - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
    #       podSelector: {matchLabels: {app.kubernetes.io/name: prometheus}}
    #   ports:
    #     - {port: 8181}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: coordsvc
spec:
  serviceName: coordsvc-members
  replicas: 3
  podManagementPolicy: Parallel # one alone is never ready: it takes two to elect a leader
  selector:
    matchLabels: {app: coordsvc}
  template:
    metadata:
      labels: {app: coordsvc}
    spec:
      enableServiceLinks: false # its variables begin with COORDSVC_ too
      terminationGracePeriodSeconds: 20
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: coordsvc}
      containers:
        - name: coordsvc
          image: coordsvc
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: COORDSVC_NODE
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: COORDSVC_CLUSTER
              value: kubernetes
            - name: COORDSVC_MEMBERS
              value: "coordsvc-0=coordsvc-0.coordsvc-members.$(NAMESPACE).svc,\
                coordsvc-1=coordsvc-1.coordsvc-members.$(NAMESPACE).svc,\
                coordsvc-2=coordsvc-2.coordsvc-members.$(NAMESPACE).svc"
            - name: COORDSVC_CLIENT_ADDRESS
              value: 0.0.0.0:2181
            - name: COORDSVC_PEER_ADDRESS
              value: 0.0.0.0:2281
            - name: COORDSVC_HTTP_ADDRESS
              value: 0.0.0.0:8181
            - name: COORDSVC_INSECURE
              value: "true"
            - name: COORDSVC_ENDPOINTS # of coordctl in the container
              value: 127.0.0.1
          ports:
            - {name: client, containerPort: 2181}
            - {name: peer, containerPort: 2281}
            - {name: http, containerPort: 8181}
          # A large state takes its time to be read, and nobody answers before that.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            requests: {cpu: 250m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/coordsvc}
            - {name: tmp, mountPath: /tmp} # for a backup
      volumes:
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
