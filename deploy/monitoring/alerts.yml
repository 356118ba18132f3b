# Alerts for Prometheus. Scrape /metrics of every node (port 8181) under job="coordsvc", or change
# the name here; where HTTP is over TLS, with `scheme: https`. What each alert means and what to do is
# in its annotations.
groups:
  - name: coordsvc
    rules:
      - alert: CoordsvcNodeDown
        expr: up{job="coordsvc"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: The cluster goes on while a majority is up. Bring the node back before another fails.

      - alert: CoordsvcNoMajority
        expr: >-
          count(up{job="coordsvc"} == 1 unless on (instance) coordsvc_raft_is_voter{job="coordsvc"} == 0)
          < max(coordsvc_raft_quorum_size{job="coordsvc"})
          or absent(up{job="coordsvc"} == 1 unless on (instance) coordsvc_raft_is_voter{job="coordsvc"} == 0)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Fewer nodes are up than a majority needs
          action: Nothing is written and no lock can be had until a majority is up again.

      - alert: CoordsvcWritesWait
        expr: >-
          coordsvc_raft_is_leader{job="coordsvc"} == 1
          and coordsvc_raft_last_index{job="coordsvc"} > coordsvc_raft_commit_index{job="coordsvc"}
          and changes(coordsvc_raft_commit_index{job="coordsvc"}[2m]) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} leads, but nothing is decided"
          action: Too few members confirm its entries. `coordctl doctor` says which; look at their disks and links.

      - alert: CoordsvcMemberSilent
        expr: coordsvc_raft_peer_up{job="coordsvc"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} does not answer the leader"
          action: It is down, cut off or turned away. Bring it back before another fails.

      - alert: CoordsvcNoLeader
        expr: max(coordsvc_raft_has_leader{job="coordsvc"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No node knows a leader
          action: Look whether the nodes reach one another on the peer port, and at their logs.

      - alert: CoordsvcNodeWithoutLeader
        expr: coordsvc_raft_has_leader{job="coordsvc"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          action: It is cut off from the others. Its clients should have gone elsewhere.

      - alert: CoordsvcLeaderChanges
        expr: increase(coordsvc_raft_leader_changes_total{job="coordsvc"}[15m]) >= 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} leaders in 15 minutes"
          action: Look at slow syncs and a late event loop first, then at the network; else raise election-ms.

      - alert: CoordsvcSlowSync
        expr: >-
          histogram_quantile(0.99, sum by (instance, le)
          (rate(coordsvc_wal_fsync_duration_seconds_bucket{job="coordsvc"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one sync of the log in a hundred takes {{ $value | humanizeDuration }}"
          action: The disk is too slow or shared with something busy; every write waits for it.

      - alert: CoordsvcDiskStuck
        expr: coordsvc_wal_busy_seconds{job="coordsvc"} > 10
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the disk has been at one batch for {{ $value | humanizeDuration }}"
          action: The disk is full or as good as dead. Free space or replace it.

      - alert: CoordsvcDiskAlarm
        expr: coordsvc_disk_alarm{job="coordsvc"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has little room on its disk: all nodes refuse what makes the state grow"
          action: Make room beside the data folder, never in it. The alarm ends by itself (docs/operations.md).

      - alert: CoordsvcStateDiverged
        expr: coordsvc_state_diverged{job="coordsvc"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: its state differs from the others', or it sees members disagree"
          action: >-
            Outvoted, it rebuilds itself. If it logs that no majority agrees, it may be the one that is right:
            restart and replace nothing before each node's backup is saved (docs/operations.md).

      - alert: CoordsvcStateHasDiffered # to rebuild it may take less than from one scrape to the next
        expr: increase(coordsvc_state_divergences_total{job="coordsvc"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its state was found to differ from a majority's"
          action: Please report it with the log. If it happens again, replace the machine (docs/operations.md).

      - alert: CoordsvcLoopLate
        expr: >-
          histogram_quantile(0.99, sum by (instance, le)
          (rate(coordsvc_loop_lag_seconds_bucket{job="coordsvc"}[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one timer in a hundred fires {{ $value | humanizeDuration }} late"
          action: The process does not get its CPU. Heartbeats will be late next, then elections follow.

      - alert: CoordsvcMemberBehind
        expr: coordsvc_raft_peer_lag_entries{job="coordsvc"} > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is {{ $value | humanize }} entries behind"
          action: It does not keep up, or cannot be reached. Until it has caught up it is no reserve.

      - alert: CoordsvcSnapshotFails
        expr: increase(coordsvc_snapshot_failures_total{job="coordsvc"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write a snapshot"
          action: Most likely the disk is full. Without snapshots the log grows for ever.

      - alert: CoordsvcSessionsExpire
        expr: sum(increase(coordsvc_sessions_expired_total{job="coordsvc"}[5m])) > 20
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} sessions expired in 5 minutes: their locks and ephemerals went"
          action: Clients die, hang, or cannot reach the cluster. Their own logs say which.

      - alert: CoordsvcProposalsPileUp
        expr: coordsvc_raft_proposals_pending{job="coordsvc"} > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize }} commands wait to be decided"
          action: More is asked than the cluster can do. Look at slow syncs, then at who asks so much.

      - alert: CoordsvcCertificateExpires
        expr: coordsvc_certificate_expiry_timestamp_seconds{job="coordsvc"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a certificate expires in {{ $value | humanizeDuration }}"
          action: Replace its file, and the key's. Both are read anew without a restart.

      - alert: CoordsvcFileDescriptors
        expr: process_open_fds{job="coordsvc"} > 0.8 * process_max_fds{job="coordsvc"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80 % of its file descriptors"
          action: Raise the limit (LimitNOFILE in the unit) before connections are refused.
