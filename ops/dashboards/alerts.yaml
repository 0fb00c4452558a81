# Prometheus alert rules for Arctic. Load with `rule_files:`; monitoring.md in the manual has the scrape job.
# A site chooses its own series. So each rule aggregates them, and `topk` bounds the alerts of one site.
groups:
  - name: arctic
    rules:
      # Name the scrape job `arctic`. Under another name, the alert covers only agents that answered within the last day.
      - alert: ArcticAgentDown
        expr: up{job="arctic"} == 0 or (up == 0 and on (job, instance) max_over_time(arctic_info[1d]))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The agent on {{ $labels.instance }} is not responding.
          remedy: "On a full member: arctic peers list. On that host: systemctl status arctic; arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#agent-silent
      # A Prometheus that starts while the agent of its service discovery is down has no target that could be down.
      - alert: ArcticNoTargets
        expr: absent(up{job="arctic"}) and on () absent(arctic_info)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Prometheus has not discovered any Arctic agents.
          remedy: Check the agent and the credential in http_sd_configs.
      # The verdict shows a bypass also without traffic. The counter shows packets that other rules lead past a service.
      - alert: ArcticTrafficUnencrypted
        expr: >-
          max by (instance, name) (
            arctic_service_verdict{traffic="direct",cause!~"no_route|lingering|exempt|far_side"}
            or rate(arctic_traffic_outcome_total{outcome=~"unencrypted|bypassed"}[3m])
          ) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Traffic of service {{ $labels.name }} leaves {{ $labels.instance }} NOT encrypted.
          remedy: "On that host: arctic status; arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#service-direct
      # A site's metrics travel through a full member, so a site that loses that member cannot report its bypass.
      # The full member reports the site's services in its place. If that member is down too, the site's last scrape decides.
      - alert: ArcticSilentSiteUnencrypted
        expr: >-
          max by (site) (
            topk by (instance) (100, count by (instance, site) (arctic_silent_site_service{traffic="direct"}))
            or label_replace(
              max by (job, instance) (last_over_time(arctic_services_fail_open[1d])) > 0 and on (job, instance) up == 0,
              "site", "$1", "instance", "(.*)")
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Site {{ $labels.site }} is unreachable. The traffic of {{ $value }} of its services is probably bypassed (NOT encrypted).
          remedy: "On a full member or on that host: arctic status"
          runbook: /usr/share/doc/arctic/conditions.md#peer-unreachable
      - alert: ArcticUplinkDown
        expr: topk by (instance) (20, min by (instance, uplink) (arctic_uplink_up) == 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The uplink {{ $labels.uplink }} of {{ $labels.instance }} is down.
          remedy: "On that host: arctic status; arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#uplink-down
      # One alert for the whole table of health conditions; `arctic doctor` says what to do about each code.
      - alert: ArcticCondition
        expr: topk by (instance) (20, max by (instance, code) (arctic_condition{severity="critical"}) > 0)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The condition {{ $labels.code }} is active on {{ $labels.instance }}."
          remedy: "On that host: arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#{{ $labels.code }}
      - alert: ArcticConditionWarning
        expr: topk by (instance) (20, max by (instance, code) (arctic_condition{severity="warning"}) > 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The condition {{ $labels.code }} is active on {{ $labels.instance }}."
          remedy: "On that host: arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#{{ $labels.code }}
      - alert: ArcticLicenseEnds
        expr: min by (job, instance) (arctic_license_expiry_seconds > 0) - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: >-
            The license of {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          remedy: arctic license install FILE
          runbook: /usr/share/doc/arctic/conditions.md#license-warning
      - alert: ArcticReconcilerFailing
        expr: topk by (instance) (20, max by (job, instance, reconciler) (arctic_reconciler_consecutive_failures) > 3)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The {{ $labels.reconciler }} reconciler on {{ $labels.instance }} has failed {{ $value }} times in a row.
          remedy: "journalctl -u arctic | grep reconciler={{ $labels.reconciler }}"
          runbook: /usr/share/doc/arctic/conditions.md#reconciler-failed
      - alert: ArcticConnectionsFail
        expr: >-
          sum by (instance, name) (rate(arctic_tproxy_failed_total{side="entry"}[5m]))
          > 0.05 * sum by (instance, name) (rate(arctic_tproxy_connections_total{side="entry"}[5m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: More than 5 % of the connections of service {{ $labels.name }} are failing.
          remedy: "arctic services get {{ $labels.name }}; arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#traffic-failed
      # The scrape of a silent or slow member is no fault of the agent that forwards it.
      - alert: ArcticApiErrors
        expr: sum by (instance) (rate(arctic_http_requests_total{status=~"5..",route!="/v1/peers/:id/metrics"}[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The API on {{ $labels.instance }} is returning server errors.
          remedy: journalctl -u arctic -p warning
      - alert: ArcticApiSlow
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (
            rate(arctic_http_request_seconds_bucket{route!="/v1/peers/:id/metrics"}[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The 99th percentile of API latency on {{ $labels.instance }} is above 500 ms.
          remedy: "Look at the host's CPU and disk; arctic debug bundle"
