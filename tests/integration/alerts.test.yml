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
