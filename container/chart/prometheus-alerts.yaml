# Prometheus alert rules for Marmot. docs/guides/MONITORING.md describes the setup.
#
# The labels job and namespace identify a cluster. A target counts as a node if
# it had a node's metrics within the last day, and as a follower if it had a follower's.
# Otherwise the name of its job decides: it counts as a follower if that has "marmot"
# and "follower", and as a node if it has only "marmot".
groups:
  - name: marmot
    rules:
      - alert: MarmotClusterDown
        expr: |
          count by (job, namespace) (
            last_over_time(marmot_health{state="starting"}[1d]) or (
              up{job=~".*marmot.*", job!~".*follower.*"}
              unless on (job, instance) last_over_time(marmot_follower_info[1d])
            )
          ) unless count by (job, namespace) (marmot_health)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} answers."
          description: Start the nodes, and check that Prometheus can reach their -bind-monitor ports.

      - alert: MarmotMetricsMissing
        expr: absent(marmot_health)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Prometheus has no metrics from any Marmot node.
          description: Start the nodes, and check the scrape configuration.

      - alert: MarmotNoMajority
        expr: min by (job, namespace) (max by (job, namespace, shard) (marmot_group_quorum)) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A shard of {{ $labels.job }} cannot commit on any node."
          description: Start the missing voters. If they are lost permanently, use marmot recover.

      - alert: MarmotNodeUnhealthy
        expr: marmot_condition{severity="unhealthy", condition!~"starting|stopping|removed|application-outage"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is unhealthy: {{ $labels.condition }}."
          description: Run marmot status on that host for the cause and the remedy.

      # The second term keeps the time running while no node answers.
      - alert: MarmotApplicationDown
        expr: |
          max by (job, namespace, application) (marmot_application_up) == 0 or (
            max by (job, namespace, application) (last_over_time(marmot_application_up[2m]))
            unless on (job, namespace) marmot_health
          )
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No host of {{ $labels.job }} serves {{ $labels.application }}."
          description: Run marmot status, and read the log of the application.

      - alert: MarmotSingletonDown
        expr: max by (job, namespace) (marmot_condition{condition=~"singleton-down|singleton-crashing"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A singleton of {{ $labels.job }} runs nowhere, cannot commit, or keeps crashing."
          description: Run marmot status, and read the output of the program.

      - alert: MarmotNodeDown
        expr: |
          up == 0 and on (job, instance) (
            last_over_time(marmot_health{state="starting"}[1d]) or (
              up{job=~".*marmot.*", job!~".*follower.*"}
              unless on (job, instance) last_over_time(marmot_follower_info[1d])
            )
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer."
          description: Start the node or replace its host. Programs on that host cannot write.

      - alert: MarmotNodeNotReady
        expr: max without (state) (marmot_health{state=~"ok|leader|replica"}) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has failed its health check for 10 minutes."
          description: Run marmot status on that host. The node may still be starting, or was removed.

      - alert: MarmotDegraded
        expr: marmot_condition{severity="degraded"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports that the cluster is degraded: {{ $labels.condition }}."
          description: Run marmot status on that host for the cause and the remedy.

      # The excluded warnings also occur in normal operation.
      - alert: MarmotWarning
        expr: marmot_condition{severity="warning", condition!~"few-voters|database-waiting|saved-copies"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs attention: {{ $labels.condition }}."
          description: Run marmot status on that host for the cause and the remedy.

      - alert: MarmotCertificateExpires
        expr: marmot_tls_expires_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 14 days."
          description: Install new files. No restart is needed.

      - alert: MarmotFollowerDown
        expr: |
          up == 0 and on (job, instance) (
            last_over_time(marmot_follower_info[1d]) or (
              up{job=~".*marmot.*", job=~".*follower.*"}
              unless on (job, instance) last_over_time(marmot_health{state="starting"}[1d])
            )
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The follower {{ $labels.instance }} does not answer."
          description: Start the follower. Programs on that host may be reading old data.

      # The age is infinite until a source has confirmed the copy.
      - alert: MarmotFollowerStale
        expr: marmot_follower_age_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The copy of the follower {{ $labels.instance }} is more than a minute old, or missing."
          description: Read the log of the follower, or its /health, for the cause and the remedy.

  # These rules look at a period, so they outlast their cause by up to that time.
  - name: marmot-trends
    rules:
      - alert: MarmotNodeRestarts
        expr: resets(marmot_uptime_seconds[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting."
          description: Read the log of the node.

      - alert: MarmotSingletonRestarts
        expr: max by (job, namespace, db) (changes(marmot_singleton_generation[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "The singleton of {{ $labels.db }} keeps restarting."
          description: Read the output of the program.

      - alert: MarmotEventsLost
        expr: increase(marmot_sink_lost_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Change events of {{ $labels.db }} were deleted before {{ $labels.url }} received them."
          description: The receiver gets a gap event, and must read the database again.

      - alert: MarmotCommitsConflict
        expr: rate(marmot_database_conflicts_total[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Commits to {{ $labels.db }} fail on {{ $labels.instance }}."
          description: Use BEGIN IMMEDIATE in transactions that read before they write.

      - alert: MarmotCommitsSlow
        expr: rate(marmot_commit_seconds_sum[5m]) / rate(marmot_commit_seconds_count[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Commits on {{ $labels.instance }} take more than 100 ms on average."
          description: Find the slow disk with marmot_store_sync_seconds, and check the network.
