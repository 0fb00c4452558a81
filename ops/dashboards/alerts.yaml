# Prometheus alert rules for Arctic. Load with `rule_files:`; monitoring.md in the manual has the scrape job.
# A site chooses its own series. So each rule aggregates them, and `topk` bounds the alerts of one site.
groups:
  - name: arctic
    rules:
      # Name the scrape job `arctic`. Under another name, the alert covers only agents that answered within the last day.
      # A gateway that a full member cannot reach has the alert of its site instead.
      - alert: ArcticAgentDown
        expr: >-
          (up{job="arctic"} == 0 or (up == 0 and on (job, instance) max_over_time(arctic_info[1d])))
          unless on (job, instance) label_replace(max by (job, name) (arctic_site_gateway_up) == 0, "instance", "$1", "name", "(.*)")
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The agent on {{ $labels.instance }} is not responding.
          remedy: "On a full member: arctic peers list. On that host: systemctl status arctic; arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#agent-silent
      # A full member that has lost its own uplink reports every site as down, so the word of any other one wins.
      - alert: ArcticSiteDown
        expr: topk(100, max by (site) (arctic_site_state{state="down"}) unless on (site) arctic_site_state{state=~"connected|degraded"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Site {{ $labels.site }} is down.
          remedy: "On a full member: arctic status; arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#peer-unreachable
      - alert: ArcticGatewayDown
        expr: max by (site, name) (arctic_site_gateway_up) == 0 and on (site) arctic_site_state{state=~"connected|degraded"}
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Gateway {{ $labels.name }} is down. Site {{ $labels.site }} runs on its other gateway.
          remedy: "On that host: systemctl status arctic; arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#peer-unreachable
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
      # The conditions that only repeat that a site is down are subtracted.
      - alert: ArcticCondition
        expr: >-
          topk by (instance) (20, max by (instance, code) (
            arctic_condition{severity="critical"} - arctic_condition_of_lost_site or arctic_condition{severity="critical"}) > 0)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The condition {{ $labels.code }} is active on {{ $labels.instance }}."
          remedy: "On that host: arctic doctor"
          runbook: /usr/share/doc/arctic/conditions.md#{{ $labels.code }}
      - alert: ArcticConditionWarning
        expr: >-
          topk by (instance) (20, max by (instance, code) (
            arctic_condition{severity="warning"} - arctic_condition_of_lost_site or arctic_condition{severity="warning"}) > 0)
          unless on (instance, code) (arctic_condition{code="traffic-failed"} and on (instance) arctic_service_site and on () arctic_site_state{state="down"})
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
      # A branch's service to the hub also carries the connections to a site that is down.
      - alert: ArcticConnectionsFail
        expr: >-
          sum by (instance, name) (rate(arctic_tproxy_failed_total{side="entry"}[5m]))
          > 0.05 * sum by (instance, name) (rate(arctic_tproxy_connections_total{side="entry"}[5m]))
          unless on (instance, name) (arctic_service_site and on () max_over_time(arctic_site_state{state="down"}[5m]))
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
