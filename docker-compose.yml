# Three nodes on this machine:
#
#   docker compose up --build --wait
#   coordctl put /hello world
#   docker compose exec n1 coordctl get /hello
#   docker compose down            (--volumes forgets the data)
#
# Every node has the same port inside and outside, and tells clients its name in this network:
# n1:2181, n2:2182, n3:2183. Programs in the network follow the leader by these names. Programs
# outside connect to 127.0.0.1:2181, :2182 and :2183; they cannot look the names up, so they stay
# with the node they reached, which passes their writes on to the leader, one hop longer. A line
# `127.0.0.1 n1 n2 n3` in /etc/hosts lets them follow the leader too.
#
# There is no admin token, so what is changed over HTTP (members, the leader, the console's buttons)
# is taken from the nodes only: docker compose exec n1 coordctl leader transfer n2
#
# There is no TLS here: the ports are bound to this machine only, and whoever reaches the network
# can pass for a member (that is what COORDSVC_INSECURE accepts).

name: coordsvc

x-node: &node
  image: coordsvc
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  COORDSVC_CLUSTER: compose
  COORDSVC_MEMBERS: n1=n1:2281/2181/8181,n2=n2:2281/2182/8182,n3=n3:2281/2183/8183
  COORDSVC_PEER_ADDRESS: 0.0.0.0:2281
  COORDSVC_INSECURE: "true"
  COORDSVC_ENDPOINTS: n1:2181,n2:2182,n3:2183  # of coordctl in the container

services:
  n1:
    <<: *node
    build:
      context: .
      args:
        PYTHON_IMAGE: ${PYTHON_IMAGE:-python:3.11-slim}
    environment:
      <<: *settings
      COORDSVC_NODE: n1
      COORDSVC_CLIENT_ADDRESS: 0.0.0.0:2181
      COORDSVC_HTTP_ADDRESS: 0.0.0.0:8181
    ports: ["127.0.0.1:2181:2181", "127.0.0.1:8181:8181"]
    volumes: [n1:/var/lib/coordsvc]

  n2:
    <<: *node
    environment:
      <<: *settings
      COORDSVC_NODE: n2
      COORDSVC_CLIENT_ADDRESS: 0.0.0.0:2182
      COORDSVC_HTTP_ADDRESS: 0.0.0.0:8182
    ports: ["127.0.0.1:2182:2182", "127.0.0.1:8182:8182"]
    volumes: [n2:/var/lib/coordsvc]

  n3:
    <<: *node
    environment:
      <<: *settings
      COORDSVC_NODE: n3
      COORDSVC_CLIENT_ADDRESS: 0.0.0.0:2183
      COORDSVC_HTTP_ADDRESS: 0.0.0.0:8183
    ports: ["127.0.0.1:2183:2183", "127.0.0.1:8183:8183"]
    volumes: [n3:/var/lib/coordsvc]

volumes:
  n1:
  n2:
  n3:
