# Tests of the example alert rules, for `promtool test rules`. Time starts at 0.
rule_files: [../../packaging/prometheus/alerts.yml]
evaluation_interval: 5m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="parley", instance="c"}', values: '1x60 0x60'}
      - {series: 'parley_site_up{client="gone"}', values: '0x120'}
      - {series: 'parley_site_up{client="restarts"}', values: '1x14 0x4 1x100'}
      - {series: 'parley_site_up{client="fails"}', values: '1x120'}
      - {series: 'parley_site_last_error_seconds{client="fails"}', values: '0+60x120'}
      - {series: 'parley_site_last_error_seconds{client="restarts"}', values: '0x120'}
      - {series: 'parley_certificate_end_seconds', values: '1212000x120'}  # 14 days and 40 minutes
      - {series: 'parley_certificate_end_seconds{client="soon"}', values: '86400x120'}
      - {series: 'parley_certificate_end_seconds{client="soon", run="a"}', values: '86400x120'}
      - {series: 'parley_certificate_end_seconds{client="later"}', values: '9000000x120'}
      - {series: 'parley_awaited{run="a"}', values: '1x120'}
      - {series: 'parley_run_state{run="a", state="waiting"}', values: '1x120'}
      - {series: 'parley_awaited{run="b"}', values: '1x120'}
      - {series: 'parley_run_state{run="b", state="failed"}', values: '0x9 1x110'}
      - {series: 'parley_run_end_seconds{run="b"}', values: '_x10 600x110'}
    promql_expr_test:
      - expr: count by (alertname, client, run) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="ParleySiteDown", client="gone"}', value: 1}
          - {labels: '{alertname="ParleySiteKeepsFailing", client="fails"}', value: 1}
          - {labels: '{alertname="ParleySiteCertificateExpires", client="soon"}', value: 1}
          - {labels: '{alertname="ParleyRunWaitsForSites", run="a"}', value: 1}
          - {labels: '{alertname="ParleyRunFailed", run="b"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing", alertname=~".*(Coordinator|Failed).*"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="ParleyCoordinatorDown"}', value: 1}
          - {labels: '{alertname="ParleyCoordinatorCertificateExpires"}', value: 1}
  - interval: 5m
    input_series:
      - {series: 'parley_site_state{client="north", state="waiting for approval"}', values: '1x300'}
    alert_rule_test:
      - {alertname: ParleySiteAwaitsApproval, eval_time: 23h}
      - alertname: ParleySiteAwaitsApproval
        eval_time: 24h30m
        exp_alerts:
          - exp_labels: {client: north, state: waiting for approval, severity: info}
            exp_annotations: {summary: Site north has held a run for a day without approving it.}
  # The coordinator restarts, and misses the scrape of minute 200.
  - interval: 1m
    input_series:
      - {series: 'parley_run_state{run="old", state="failed"}', values: '0x9 1x189 stale 1x100'}
      - {series: 'parley_run_end_seconds{run="old"}', values: '_x10 600x189 stale 600x100'}
      - {series: 'parley_run_state{run="new", state="failed"}', values: '0x189 1x9 stale 1x100'}
      - {series: 'parley_run_end_seconds{run="new"}', values: '_x190 11400x9 stale 11400x100'}
      - {series: 'parley_site_up{client="gone"}', values: '0x199 stale 0x100'}
      - {series: 'parley_awaited{run="a"}', values: '1x199 stale 1x100'}
      - {series: 'parley_run_state{run="a", state="waiting"}', values: '1x199 stale 1x100'}
    promql_expr_test:
      - expr: &firing count by (alertname, client, run) (ALERTS{alertstate="firing"})
        eval_time: 200m
        exp_samples:
          - &down {labels: '{alertname="ParleySiteDown", client="gone"}', value: 1}
          - &waits {labels: '{alertname="ParleyRunWaitsForSites", run="a"}', value: 1}
          - {labels: '{alertname="ParleyRunFailed", run="new"}', value: 1}
      - {expr: *firing, eval_time: 260m, exp_samples: [*down, *waits]}
