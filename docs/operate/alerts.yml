# Prometheus alert rules for kvraft, and for servers of your own that use `replicated` or
# `kvraft-server`. MONITORING.md says what to do about each alert.
groups:
  - name: kvraft
    rules:
      - alert: KvraftDown
        expr: up{job="kvraft"} == 0
        for: 1m
        annotations:
          summary: Prometheus can't reach {{ $labels.instance }}

      - alert: KvraftNoQuorum
        expr: kvraft_leader_id == 0 or 2 * (kvraft_connected_servers + 1) <= kvraft_servers
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} knows no leader or reaches no majority"

      - alert: KvraftStopped
        expr: kvraft_stopped == 1
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} can't read a snapshot; its log says why"

      - alert: KvraftRejoining
        expr: kvraft_rejoining == 1
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has lost its data directory, and can't vote yet"

      # Each group has its own log, so only servers of the same group can be compared.
      # `count_values` turns the group number into the label "cluster". A server without a group
      # gets its negative number of servers instead. A group that has left has the number 0.
      - alert: KvraftLagging
        expr: |
          count_values by (job, instance) ("cluster", (kvraft_group or -kvraft_servers) != 0)
            * on (job, instance) group_left () kvraft_applied_index
          < on (job, cluster) group_left ()
          max by (job, cluster) (
            count_values by (job, instance) ("cluster", (kvraft_group or -kvraft_servers) != 0)
              * on (job, instance) group_left () kvraft_commit_index offset 1m
          )
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} is more than a minute behind the other servers"

      # A rolling restart of three servers causes up to three changes.
      - alert: KvraftLeaderChanges
        expr: increase(kvraft_leader_changes_total[1h]) > 4
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has seen more than four new leaders in an hour"

      - alert: KvraftHangs
        expr: changes(kvraft_uptime_in_seconds[5m]) == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} hangs, for example in a disk sync"

      - alert: KvraftUnansweredRequests
        expr: increase(kvraft_unanswered_requests_total[5m]) > 0
        for: 1m
        annotations:
          summary: No majority has answered some requests of {{ $labels.instance }} in time

      - alert: KvraftHighLatency
        expr: histogram_quantile(0.99, rate(kvraft_latency_seconds_bucket[5m])) > 0.5
        for: 1m
        annotations:
          summary: The 99th percentile of the latency at {{ $labels.instance }} is above 0.5 s

      - alert: KvraftSlowDisk
        expr: rate(kvraft_sync_seconds_total[5m]) / rate(kvraft_syncs_total[5m]) > 0.1
        for: 1m
        annotations:
          summary: A disk sync at {{ $labels.instance }} takes more than 0.1 s on average

      - alert: KvraftDataNearLimit
        expr: kvraft_data_bytes > 0.9 * kvraft_max_data_bytes
        for: 1m
        annotations:
          summary: The data at {{ $labels.instance }} has reached 90 % of --max-data

      - alert: KvraftDiskFull
        expr: kvraft_disk_has_room == 0
        for: 1m
        annotations:
          summary: The disk of {{ $labels.instance }} is nearly full

      - alert: KvraftGroupUnreachable
        expr: kvraft_unreachable_groups > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} gets no answer from another group"

      - alert: KvraftMoveStuck
        expr: kvraft_leaving_slots > 0 and changes(kvraft_served_slots[5m]) == 0
        for: 1m
        annotations:
          summary: A move of slots from the group of {{ $labels.instance }} is stuck
