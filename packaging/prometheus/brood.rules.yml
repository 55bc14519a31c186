# Prometheus alert rules for brood; see monitoring.md in its documentation. Scrape all servers of a cluster in one job.
#
# The critical alerts fire when `brood status` fails, and only then, apart from their delays. They have no logic of
# their own: the servers decide what a problem is.
groups:
  - name: brood
    rules:
      # Only the leader has this metric. The range and the aggregation keep the alert firing while the leader changes,
      # and when the code does, as from node_silent to node_lost.
      - alert: BroodProblem
        expr: max without (instance, code) (max_over_time(brood_problem{severity="error"}[1m]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Problem: {{ $labels.id }}"
          description: "Run `brood status` for details and advice."

      - alert: BroodNoLeader
        expr: max without (instance) (brood_leader) == 0 or absent(brood_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot reach a leader, so other problems cannot be detected"

      - alert: BroodServerNotScraped
        expr: up{job="brood"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape the server {{ $labels.instance }}"

      - alert: BroodWarning
        expr: max without (instance, code) (max_over_time(brood_problem{severity="warning"}[1m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Warning: {{ $labels.id }}"
          description: "Run `brood status` for details and advice."
