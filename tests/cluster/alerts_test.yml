# Cases for `promtool test rules`, which test_monitoring.py runs.
rule_files: [../../deploy/monitoring/alerts.yml]
evaluation_interval: 15s
tests:
  - name: an election does not restart an alert
    interval: 15s
    input_series:
      - {series: 'shoal_service_ready_tasks{instance="m1",service="web"}', values: 1x12 stale}
      - {series: 'shoal_service_desired_tasks{instance="m1",service="web"}', values: 2x12 stale}
      - {series: 'shoal_service_ready_tasks{instance="m2",service="web"}', values: _x15 1x20}
      - {series: 'shoal_service_desired_tasks{instance="m2",service="web"}', values: _x15 2x20}
    promql_expr_test:
      - expr: count(ALERTS{alertname="ShoalServiceMissingReplicas",alertstate="firing"})
        eval_time: 5m30s
        exp_samples: [{labels: "{}", value: 1}]
  - name: a job that fails every three minutes alerts, and one that succeeds on a retry does not
    interval: 1m
    input_series:
      - {series: 'shoal_job_failed_tasks{service="broken"}', values: 0 1 1 0 1 1 0 1 1 0}
      - {series: 'shoal_job_completed_tasks{service="broken"}', values: 0x9}
      - {series: 'shoal_job_failed_tasks{service="retried"}', values: 0 1 1 0 1 1 0 1 1 0}
      - {series: 'shoal_job_completed_tasks{service="retried"}', values: 0 0 1 0 0 1 0 0 1 0}
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname="ShoalJobFailed",alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{service="broken"}', value: 1}]
  - name: lasting problems alert, and a brief one does not
    interval: 15s
    input_series:
      - {series: 'shoal_problem{code="update-blocked",severity="warning",name="web"}', values: 1x30}
      - {series: 'shoal_problem{code="service-down",severity="critical",name="db"}', values: 1x30}
      - {series: 'shoal_problem{code="service-down",severity="critical",name="api"}', values: _x18 1x4 stale}
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="ShoalUpdateBlocked",name="web"}', value: 1}
          - {labels: '{alertname="ShoalCriticalProblem",name="db"}', value: 1}
  - name: a standby that stays missing alerts, and a backup that succeeds on a retry does not
    interval: 1m
    input_series:
      - {series: 'shoal_problem{code="standby-missing",severity="warning",name="db"}', values: 1x40}
      - {series: 'shoal_problem{code="backup-failed",severity="warning",name="files"}', values: _x20 1x10 stale}
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 31m
        exp_samples: [{labels: '{alertname="ShoalDataAtRisk",name="db"}', value: 1}]
