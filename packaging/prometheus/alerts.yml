# Example alert rules for a Parley coordinator that Prometheus scrapes as the job "parley".
# Name this file under rule_files in prometheus.yml, and adjust the times to your sites.
# With last_over_time, a missed scrape, as in a restart, neither ends an alert nor restarts its wait.
groups:
  - name: parley
    rules:
      - alert: ParleyCoordinatorDown
        expr: up{job="parley"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The coordinator at {{ $labels.instance }} does not respond."

      # `parley sites --forget NAME` ends this alert for a retired site.
      - alert: ParleySiteDown
        expr: last_over_time(parley_site_up[5m]) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Site {{ $labels.client }} is not connected; `parley sites` shows why."

      - alert: ParleySiteAwaitsApproval
        expr: last_over_time(parley_site_state{state="waiting for approval"}[5m]) == 1
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "Site {{ $labels.client }} has held a run for a day without approving it."

      # The site's last error has been recent for half an hour, so there was more than one.
      - alert: ParleySiteKeepsFailing
        expr: >
          time() - last_over_time(parley_site_last_error_seconds[5m]) < 15 * 60
          and last_over_time(parley_site_up[5m]) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Site {{ $labels.client }} keeps failing; `parley sites` shows its last error."

      # An active run repeats these series under its name, which run="" leaves out.
      - alert: ParleySiteCertificateExpires
        expr: last_over_time(parley_certificate_end_seconds{run="", client!=""}[5m]) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of site {{ $labels.client }} is valid for less than 14 days."

      - alert: ParleyCoordinatorCertificateExpires
        expr: last_over_time(parley_certificate_end_seconds{run="", client=""}[5m]) - time() < 14 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The coordinator's certificate is valid for less than 14 days."

      - alert: ParleyRunWaitsForSites
        expr: >
          last_over_time(parley_awaited[5m]) > 0
          and on (instance, run) last_over_time(parley_run_state{state=~"waiting|running"}[5m]) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Run {{ $labels.run }} cannot continue until more sites connect."

      # Fires for an hour after a run has failed.
      - alert: ParleyRunFailed
        expr: >
          last_over_time(parley_run_state{state="failed"}[5m]) == 1
          and on (instance, run) time() - last_over_time(parley_run_end_seconds[5m]) < 3600
        labels: {severity: warning}
        annotations:
          summary: "Run {{ $labels.run }} has failed; `parley ls` shows why."
