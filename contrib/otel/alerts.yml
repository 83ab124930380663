# Alert rules for Prometheus: rule_files in prometheus.yml. docs/running.md says what to do for each.
# severity page: somebody should look now. ticket: somebody should look today.
groups:
  - name: redlatch
    rules:
      - alert: RedlatchOutage
        expr: sum by (job) (rate(lock_client_acquire_duration_seconds_count{lock_outcome="outage"}[5m])) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.job }} gets no locks, because too few Redis servers answer"

      - alert: RedlatchHolderHangs
        expr: |
          sum by (lock_type, lock_name) (lock_client_waiting) > 0
          unless sum by (lock_type, lock_name) (rate(lock_client_acquire_duration_seconds_count{lock_outcome="acquired"}[10m])) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Calls wait for {{ $labels.lock_type }} {{ $labels.lock_name }}, and none has got it for 10 minutes"

      - alert: RedlatchServerLost
        expr: sum by (server_address, lock_node_index) (lock_client_nodes_lost) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} programs cannot reach the Redis server {{ $labels.server_address }}"

      - alert: RedlatchLeaseLost
        expr: sum by (job, lock_loss_reason) (increase(lock_client_lost_total{lock_loss_reason!="revoked"}[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} lost a lock while it worked: {{ $labels.lock_loss_reason }}"
