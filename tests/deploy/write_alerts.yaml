# For `promtool test rules`: a node that refuses writes or clients has a critical alert, and a full cache that evicts has none.
# A standby has one when it is behind.
rule_files: [../../deploy/monitoring/alerts.yaml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - {series: 'ringslot_write_obstacle{job="ringslot", instance="busy", cause="BUSY"}', values: 1+0x10}
      - {series: 'redis_rejected_connections_total{job="ringslot", instance="crowded"}', values: 0+5x10}
      - {series: 'redis_errors_total{job="ringslot", instance="full", err="OOM"}', values: 0+5x10}
      - {series: 'redis_memory_used_bytes{job="ringslot", instance="full"}', values: 99+0x10}
      - {series: 'redis_memory_max_bytes{job="ringslot", instance="full"}', values: 100+0x10}
      - {series: 'redis_errors_total{job="ringslot", instance="cache", err="OOM"}', values: 5+0x10}
      - {series: 'redis_memory_used_bytes{job="ringslot", instance="cache"}', values: 99+0x10}
      - {series: 'redis_memory_max_bytes{job="ringslot", instance="cache"}', values: 100+0x10}
    promql_expr_test:
      - expr: count by (instance, alertname) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{instance="busy", alertname="RingslotWritesStop"}', value: 1}
          - {labels: '{instance="crowded", alertname="RingslotRefusesClients"}', value: 1}
          - {labels: '{instance="full", alertname="RingslotWritesLackMemory"}', value: 1}
  - interval: 30s
    input_series:
      - {series: 'ringslot_standby_lag_seconds{job="ringslot", instance="following"}', values: 1+0x10}
      - {series: 'ringslot_standby_lag_seconds{job="ringslot", instance="forgotten"}', values: 1+30x10}
      - {series: 'ringslot_standby_lag_seconds{job="ringslot", instance="unknown"}', values: -1+0x10}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="RingslotStandbyLags", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="forgotten"}', value: 1}
          - {labels: '{instance="unknown"}', value: 1}
