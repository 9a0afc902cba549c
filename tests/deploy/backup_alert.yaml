# For `promtool test rules`. The clock of these tests begins at 0, so a backup that has never succeeded is too old after 26 hours.
rule_files: [../../deploy/monitoring/alerts.yaml]
evaluation_interval: 5m
tests:
  - interval: 5m
    input_series:
      - {series: 'ringslot_backup_last_success_timestamp_seconds{instance="good"}', values: 86400+0x400}
      - {series: 'ringslot_backup_last_success_timestamp_seconds{instance="old"}', values: 60+0x400}
      - {series: 'kube_cronjob_created{cronjob="good-ringslot-backup"}', values: 0+0x400}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="good-ringslot-backup"}', values: 86400+0x400}
      - {series: 'kube_cronjob_created{cronjob="old-ringslot-backup"}', values: 0+0x400}
      - {series: 'kube_cronjob_status_last_successful_time{cronjob="old-ringslot-backup"}', values: 60+0x400}
      - {series: 'kube_cronjob_created{cronjob="never-ringslot-backup"}', values: 0+0x400}
      - {series: 'kube_cronjob_created{cronjob="foreign-backup"}', values: 0+0x400}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 25h, exp_samples: []}
      - expr: count by (instance, cronjob) (ALERTS{alertname="RingslotBackupTooOld", alertstate="firing"})
        eval_time: 27h
        exp_samples:
          - {labels: '{instance="old"}', value: 1}
          - {labels: '{cronjob="old-ringslot-backup"}', value: 1}
          - {labels: '{cronjob="never-ringslot-backup"}', value: 1}
