# For `promtool test rules`: what wakes somebody up, and what does not.
rule_files: [../../deploy/monitoring/alerts.yml]
tests:
  - name: one of three nodes goes, then the second, then the last
    interval: 1m
    input_series:
      - {series: 'up{job="coordsvc", instance="n1"}', values: 1x4 0x15}
      - {series: 'up{job="coordsvc", instance="n2"}', values: 1x9 0x10}
      - {series: 'up{job="coordsvc", instance="n3"}', values: 1x14 0x5}
      - {series: 'coordsvc_raft_quorum_size{job="coordsvc", instance="n3"}', values: 2x14 stale}
      - {series: 'coordsvc_raft_has_leader{job="coordsvc", instance="n3"}', values: 1x9 0x4 stale}
    promql_expr_test:
      - {eval_time: 4m, expr: ALERTS, exp_samples: []}
      - eval_time: 9m
        expr: &firing count by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="CoordsvcNodeDown", severity="warning"}', value: 1}
      - eval_time: 14m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CoordsvcNodeDown", severity="warning"}', value: 2}
          - {labels: '{alertname="CoordsvcNodeWithoutLeader", severity="warning"}', value: 1}
          - {labels: '{alertname="CoordsvcNoLeader", severity="critical"}', value: 1}
          - {labels: '{alertname="CoordsvcNoMajority", severity="critical"}', value: 1}
      - eval_time: 19m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CoordsvcNodeDown", severity="warning"}', value: 3}
          - {labels: '{alertname="CoordsvcNoMajority", severity="critical"}', value: 1}
  - name: who has no vote is no part of a majority, be one voter left or none
    interval: 1m
    input_series:
      - {series: 'up{job="coordsvc", instance="n1"}', values: 1x9 0x10}
      - {series: 'up{job="coordsvc", instance="n4"}', values: 1x20}
      - {series: 'coordsvc_raft_is_voter{job="coordsvc", instance="n1"}', values: 1x9 stale}
      - {series: 'coordsvc_raft_is_voter{job="coordsvc", instance="n4"}', values: 0x20}
      - {series: 'coordsvc_raft_quorum_size{job="coordsvc", instance="n4"}', values: 2x20}
    promql_expr_test:
      - eval_time: 5m
        expr: &critical count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        exp_samples: [{labels: '{alertname="CoordsvcNoMajority"}', value: 1}]
      - eval_time: 15m
        expr: *critical
        exp_samples: [{labels: '{alertname="CoordsvcNoMajority"}', value: 1}]
  - name: a leader that is busy, then idle, then waits for a follower while the other is silent
    interval: 1m
    input_series:
      - {series: 'up{job="coordsvc", instance="n1"}', values: 1x20}
      - {series: 'coordsvc_raft_is_leader{job="coordsvc", instance="n1"}', values: 1x20}
      - {series: 'coordsvc_raft_commit_index{job="coordsvc", instance="n1"}', values: 0+10x5 60x14}
      - {series: 'coordsvc_raft_last_index{job="coordsvc", instance="n1"}', values: 1+10x5 60x6 61x7}
      - {series: 'coordsvc_raft_peer_up{job="coordsvc", instance="n1", peer="n2"}', values: 1x12 0x7}
    promql_expr_test:
      - {eval_time: 5m, expr: ALERTS, exp_samples: []}
      - {eval_time: 12m, expr: ALERTS, exp_samples: []}
      - eval_time: 18m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="CoordsvcWritesWait", severity="critical"}', value: 1}
          - {labels: '{alertname="CoordsvcMemberSilent", severity="warning"}', value: 1}
  - name: a state differs and is rebuilt between two scrapes
    interval: 1m
    input_series:
      - {series: 'up{job="coordsvc", instance="n1"}', values: 1x10}
      - {series: 'coordsvc_state_diverged{job="coordsvc", instance="n1"}', values: 0x10}
      - {series: 'coordsvc_state_divergences_total{job="coordsvc", instance="n1"}', values: 0x5 1x4}
    promql_expr_test:
      - {eval_time: 5m, expr: ALERTS, exp_samples: []}
      - eval_time: 8m
        expr: *firing
        exp_samples: [{labels: '{alertname="CoordsvcStateHasDiffered", severity="warning"}', value: 1}]
