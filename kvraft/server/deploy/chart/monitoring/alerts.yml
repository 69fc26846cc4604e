# Prometheus alert rules for kvraft, and for servers of your own that use `replicated` or
# `kvraft-server`. docs/operate/MONITORING.md says what to do about each alert.
groups:
  - name: kvraft
    rules:
      # A server that has learned of its removal is meant to be stopped.
      - alert: KvraftDown
        expr: up{job="kvraft"} == 0 unless last_over_time(kvraft_removed[1d]) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Prometheus can't reach {{ $labels.instance }}

      # Up to version 0.4.0, a server without a majority still names its last leader.
      - alert: KvraftNoQuorum
        expr: |
          (kvraft_leader_id == 0 or 2 * (kvraft_connected_servers + 1) <= kvraft_servers)
          unless kvraft_removed == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} hears no leader, so its clients get errors"

      - alert: KvraftVoterMissing
        expr: kvraft_missing_voters > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A voter doesn't answer the leader {{ $labels.instance }}; 'kvraft status' names it

      - alert: KvraftChangeStuck
        expr: kvraft_pending_changes > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: A new server hasn't taken its place; 'kvraft status' says why

      - alert: KvraftRemoved
        expr: kvraft_removed == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been removed, but still runs and refuses clients"

      - alert: KvraftStopped
        expr: kvraft_stopped == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} can't read a snapshot; its log says why"

      - alert: KvraftDiffers
        expr: kvraft_differing_servers > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The state or the replies of {{ $labels.instance }} differ from another server's

      - alert: KvraftTooManyClients
        expr: |
          kvraft_connected_clients >= 0.9 * kvraft_maxclients
          or increase(kvraft_rejected_connections_total[5m]) > 0
          or kvraft_sentinel_clients_full == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is near its limit on clients, or has refused some"

      - alert: KvraftRejoining
        expr: kvraft_rejoining == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost its data directory, and can't vote yet"

      # Each cluster or group has its own log, so only its own servers can be compared.
      # `count_values` turns a metric into the label "cluster". The second half is for servers up to
      # version 0.4.0, which have no cluster id. It takes the group number instead, or -1 without
      # groups. A group that has left has the number 0.
      - alert: KvraftLagging
        expr: |
          (
            count_values by (job, instance) ("cluster", kvraft_cluster_id)
              * on (job, instance) group_left () kvraft_applied_index
            < on (job, cluster) group_left ()
            max by (job, cluster) (
              count_values by (job, instance) ("cluster", kvraft_cluster_id)
                * on (job, instance) group_left () kvraft_commit_index offset 1m
            )
            unless on (job, instance) kvraft_removed == 1
          ) or (
            count_values by (job, instance) ("cluster", (kvraft_group or 0 * kvraft_servers - 1) != 0)
              * on (job, instance) group_left () kvraft_applied_index
            < on (job, cluster) group_left ()
            max by (job, cluster) (
              count_values by (job, instance) ("cluster", (kvraft_group or 0 * kvraft_servers - 1) != 0)
                * on (job, instance) group_left () kvraft_commit_index offset 1m
            )
            unless on (job, instance) kvraft_cluster_id
          )
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind the other servers"

      # A rolling restart of three servers causes up to three changes. `increase` extrapolates, so
      # it returns a little more than 4 for four changes.
      - alert: KvraftLeaderChanges
        expr: increase(kvraft_leader_changes_total[1h]) >= 5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has seen more than four new leaders in an hour"

      - alert: KvraftHangs
        expr: changes(kvraft_uptime_in_seconds[5m]) == 0 or kvraft_disk_hangs == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} hangs, or its disk does"

      - alert: KvraftUnansweredRequests
        expr: increase(kvraft_unanswered_requests_total[5m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: No majority has answered some requests of {{ $labels.instance }} in time

      - alert: KvraftHighLatency
        expr: histogram_quantile(0.99, rate(kvraft_latency_seconds_bucket[5m])) > 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The 99th percentile of the latency at {{ $labels.instance }} is above 0.5 s

      - alert: KvraftSlowDisk
        expr: rate(kvraft_sync_seconds_total[5m]) / rate(kvraft_syncs_total[5m]) > 0.1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A disk sync at {{ $labels.instance }} takes more than 0.1 s on average

      - alert: KvraftDataNearLimit
        expr: kvraft_data_bytes > 0.9 * kvraft_max_data_bytes
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The data at {{ $labels.instance }} has reached 90 % of --max-data

      # A cache is meant to sit at its limit, so only refusals show trouble.
      - alert: KvraftDatabaseFull
        expr: increase(kvraft_database_refusals_total[5m]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Database {{ $labels.database }} refuses writes because of its --database-limit

      # A catch-up can use up the memory within seconds, so the second half warns ahead of it.
      - alert: KvraftMemoryLow
        expr: |
          kvraft_memory_bytes > 0.85 * kvraft_memory_limit_bytes
          or 4 * kvraft_data_bytes > kvraft_memory_limit_bytes
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is short of memory, or can be during a catch-up"

      - alert: KvraftDiskFull
        expr: kvraft_disk_has_room == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full

      - alert: KvraftGroupUnreachable
        expr: kvraft_unreachable_groups > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} gets no answer from another group"

      - alert: KvraftMoveStuck
        expr: kvraft_leaving_slots > 0 and changes(kvraft_served_slots[5m]) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A move of slots from the group of {{ $labels.instance }} is stuck

      # A group that gives slots away shrinks too, and so does a server that loads a snapshot.
      - alert: KvraftDataShrunk
        expr: |
          2 * kvraft_data_bytes < (max_over_time(kvraft_data_bytes[1h]) > 1e6)
          unless changes(kvraft_served_slots[70m]) > 0
          unless kvraft_catch_up_entries
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The data at {{ $labels.instance }} has shrunk to less than half within an hour

      - alert: KvraftUsersFileInvalid
        expr: kvraft_users_file_invalid == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} can't use its users file, and would fail to start"

      - alert: KvraftUsersDiffer
        expr: min by (job) (kvraft_users_checksum) != max by (job) (kvraft_users_checksum)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The servers of {{ $labels.job }} have different users; 'kvraft status' names them

      # One server that knows of a recent backup is enough. A new cluster gets a day for its first.
      - alert: KvraftNoBackup
        expr: |
          min by (job) (kvraft_backup_age_seconds) > 26 * 3600
          or (max by (job) (kvraft_uptime_in_seconds) > 26 * 3600
            unless on (job) kvraft_backup_age_seconds)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has had no good backup for more than 26 hours"

      # In Kubernetes, a pod that doesn't run is no target, so `KvraftDown` can't fire for it.
      - alert: KvraftAbsent
        expr: absent(up{job="kvraft"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Prometheus knows no server of {{ $labels.job }}"
