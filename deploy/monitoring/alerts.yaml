# Prometheus alerting rules. List this file under rule_files, and scrape each cluster as a separate job.
# The label `audience` routes an alert to the cluster's operators or to the developers of its applications.
# `make generate` writes docs/watch.md from the descriptions.
groups:
  - name: cairn
    rules:
      # Only the leader exports per-member metrics. These rules keep the last values while no leader can be
      # scraped, so that alerts keep firing across a leader change.
      - record: cairn:member_alive
        expr: max by (job, member) (cairn_member_alive) or (cairn:member_alive unless on (job) cairn_member_alive)
      - record: cairn:member_lag_events
        expr: min by (job, member) (cairn_member_lag_events) or (cairn:member_lag_events unless on (job) cairn_member_lag_events)
      - record: cairn:survivable_failures
        expr: min by (job) (cairn_survivable_failures) or cairn:survivable_failures
      - record: cairn:wanted_voters
        expr: max by (job) (cairn_wanted_voters) or cairn:wanted_voters

      - alert: CairnNoLeader
        expr: (count by (job) (max_over_time(cairn_leader[7d])) unless on (job) (cairn_leader == 1 or cairn_leaderless_seconds == 0)) or absent(cairn_leader)
        for: 1m
        labels: {severity: critical, audience: operators}
        annotations:
          summary: "Prometheus finds no leader, so appends probably fail. Check the nodes and the network."
          description: >-
            A majority of the voters is down or partitioned, or Prometheus cannot reach any node. Run `cairn cluster status` on
            each machine, because a node also reports running peers as dead if it cannot reach them. Start the nodes or repair the
            network. Only if their disks are permanently lost, see docs/recovery.md#no-healthy-majority.
          runbook: docs/watch.md#cairnnoleader

      - alert: CairnTwoLeaders
        expr: sum by (job) (cairn_leader) > 1
        for: 2m
        labels: {severity: critical, audience: operators}
        annotations:
          summary: "Job {{ $labels.job }} has two leaders. Delete no data: each log may have events that the other lacks."
          description: >-
            If these are unrelated clusters, scrape each as a separate job. Otherwise a failover, a restore or lost disks have
            created a second log, and either log may have the only copy of acknowledged events. After a failover, the new log has
            the latest appends. `cairn cluster status --pin --node ADDRESS` shows each node's log and its origin. Choose the log
            to keep and export the other one, as in docs/recovery.md#conflicting-clusters.
          runbook: docs/watch.md#cairntwoleaders

      - alert: CairnLogSuperseded
        expr: cairn_log_superseded == 1
        for: 1m
        labels: {severity: critical, audience: operators}
        annotations:
          summary: "{{ $labels.instance }} has the log from before a failover, and rejects appends and linearizable reads."
          description: >-
            A standby was recovered as a new log. Keep that log, because it has every append since the failover. Export this
            node's events before it joins the new log, as in step 4 of docs/recovery.md#lost-a-region. If no application has
            used the new log, 'cairn cluster remove STANDBY --pin --node ADDRESS' keeps the old one instead. Use this node's own
            address, because proxies skip it.
          runbook: docs/watch.md#cairnlogsuperseded

      - alert: CairnNextFailureStops
        expr: cairn:survivable_failures == 0 and cairn:wanted_voters > 2
        for: 5m
        labels: {severity: critical, audience: operators}
        annotations:
          summary: "One more node failure will lose the quorum and stop appends. 'cairn cluster status' shows the cause."
          description: >-
            `cairn cluster status` shows which node is down, which disk is full or slow, or which link is broken. Repair it, or add a node as in
            docs/deploy.md#more-nodes-or-fewer.
          runbook: docs/watch.md#cairnnextfailurestops

      - alert: CairnDegraded
        expr: max by (job) (max_over_time(cairn_cluster_problems{kind!="no-leader"}[1m])) > 0
        for: 3m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "A node, a disk or a link between nodes is failing. 'cairn cluster status' names it."
          description: >-
            The cluster may still serve requests, but it may not survive another failure. Repair the reported fault before you
            restart any healthy node. See docs/recovery.md#partial-faults.
          runbook: docs/watch.md#cairndegraded

      - alert: CairnFrequentElections
        expr: sum by (job) (increase(cairn_unplanned_elections_total[30m])) >= 3
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "The cluster has lost its leader at least three times in 30 minutes. Search the nodes' log output for 'no longer leading'."
          description: >-
            Each election pauses appends. Planned transfers, as in a rolling restart, do not count. The former leader logs
            `no longer leading` with the reason, unless it crashed. If its process did not run, look for CPU steal, throttling,
            swapping or VM snapshots, or raise `-heartbeat-timeout`. See docs/recovery.md#frequent-elections.
          runbook: docs/watch.md#cairnfrequentelections

      - alert: CairnMemberAway
        expr: cairn:member_alive == 0
        for: 5m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "{{ $labels.member }} is unreachable. 'cairn cluster status' shows the cause."
          description: >-
            Restart the node, or repair the network to it. If its disk is lost, see docs/recovery.md#lost-a-disk. If it is a
            standby that was recovered in a failover, neither empty nor remove it: it has the latest events, and removing it lets
            the old log accept appends again. See docs/recovery.md#lost-a-region.
          runbook: docs/watch.md#cairnmemberaway

      - alert: CairnMemberBehind
        expr: cairn:member_lag_events > 10000 and cairn:member_alive == 1
        for: 15m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "{{ $labels.member }} is {{ $value }} events behind and is not catching up. Check its disk and its log output."
          description: >-
            If `cairn_catch_up_missing_bytes` is above 0, the node is downloading a snapshot, so wait. Otherwise its disk or
            network is too slow. Compare its `cairn_raft_log_write_seconds` with that of the other nodes.
          runbook: docs/watch.md#cairnmemberbehind

      - alert: CairnNotScraped
        expr: up == 0 and on (job) max_over_time(cairn_leader[7d])
        for: 5m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}. Start the node, or renew its certificate or the Prometheus token."
          description: >-
            The node is down, or its certificate or the Prometheus token has expired. The Targets page in Prometheus shows the
            error.
          runbook: docs/watch.md#cairnnotscraped

      - alert: CairnAppendsRefused
        expr: >-
          sum by (job, outcome) (rate(cairn_http_appends_total{outcome=~"overloaded|disk-full|no-leader|timeout|outcome-unknown|corrupt|internal"}[2m])) > 0
        for: 3m
        labels: {severity: critical, audience: operators}
        annotations:
          summary: "Appends are failing with a server-side error: {{ $labels.outcome }}."
          description: >-
            For `disk-full`, free some space. For `no-leader`, `timeout` and `outcome-unknown`, `cairn cluster status` shows
            the cause. For `overloaded`, use fewer concurrent clients, larger batches or faster disks. For `corrupt` and
            `internal`, read the node's log output.
          runbook: docs/watch.md#cairnappendsrefused

      - alert: CairnSlow
        expr: histogram_quantile(0.99, sum by (job, instance, kind, le) (rate(cairn_http_wait_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "On {{ $labels.instance }}, more than 1% of {{ $labels.kind }} requests wait over 500 ms for the cluster. See 'cairn top'."
          description: >-
            `cairn top` shows whether a token or a projection is causing the load. The node's `slow request` log messages include
            a timing breakdown. See docs/performance.md#a-slow-node.
          runbook: docs/watch.md#cairnslow

      - alert: CairnRowsStopped
        expr: max by (job, projection) (cairn_projection_stopped_rows{state="live"}) > 0
        labels: {severity: warning, audience: developers}
        annotations:
          summary: "{{ $value }} rows of projection {{ $labels.projection }} stopped because an expression failed for an event. Correct the definition."
          description: >-
            `cairn projection status NAME` lists the rows and errors. Until you correct the
            definition, guards reject further events for these rows. See docs/projections.md#when-something-fails.
          runbook: docs/watch.md#cairnrowsstopped

      - alert: CairnRowsLarge
        expr: max by (job, projection) (cairn_projection_large_rows{state="live"}) > 0
        labels: {severity: warning, audience: developers}
        annotations:
          summary: "{{ $value }} rows of projection {{ $labels.projection }} exceed 48 KiB. At 64 KiB a row stops updating, or guards reject its events."
          description: >-
            Store less in each row, or delete rows that are no longer needed. To list the large rows, run `cairn projection rows
            NAME -o json | jq -r 'select((.state | tostring | length) > 48000) | .key'`
          runbook: docs/watch.md#cairnrowslarge

      - alert: CairnProjectionBlocked
        expr: max by (job, projection) (cairn_projection_blocked_position) > 0
        labels: {severity: warning, audience: developers}
        annotations:
          summary: "An event blocks the new definition of projection {{ $labels.projection }}, so the old one stays active. See 'cairn projection status {{ $labels.projection }}'."
          description: >-
            The new definition cannot compute the `key` of one event, so its guards would reject every append. `cairn projection
            status NAME` shows the event. Change the definition, or apply the old one again.
          runbook: docs/watch.md#cairnprojectionblocked

      - alert: CairnEventsParked
        expr: max by (job, group) (cairn_group_events{state="parked"}) > 0
        labels: {severity: warning, audience: developers}
        annotations:
          summary: "{{ $value }} events of consumer group {{ $labels.group }} are parked (dead-lettered) and need manual intervention. See 'cairn group parked {{ $labels.group }}'."
          description: >-
            `cairn group parked NAME` shows why each event failed. Fix the cause and run `cairn group retry NAME --all`, or
            discard the event with `cairn group drop NAME POSITION`. Until then, later events with the same key are blocked,
            unless the group had `on_failure: skip` when the event was parked.
          runbook: docs/watch.md#cairneventsparked

      - alert: CairnWorkLate
        expr: max by (job, group) (cairn_group_oldest_event_seconds) > 3600
        for: 5m
        labels: {severity: warning, audience: developers}
        annotations:
          summary: "An event of consumer group {{ $labels.group }} has been pending for more than an hour. Start more workers, or check their logs."
          description: >-
            Workers are down, too few, or failing repeatedly. `cairn group show NAME` shows which. The alert also fires for a
            paused group, and for a new group that starts with old events.
          runbook: docs/watch.md#cairnworklate

      - alert: CairnTimersRefused
        expr: sum by (job) (increase(cairn_timers_refused_total[1h])) > 0
        labels: {severity: warning, audience: developers}
        annotations:
          summary: "A timer was rejected although it was not obsolete, so its events were not appended. See 'cairn timer list --unexpected'."
          description: >-
            Usually a guard rejected the events, another event has taken their ID, or a reminder that was set together with the timer
            has stopped it, which the option `unless` prevents. A rejected timer is not retried: fix the cause,
            and append the events from `cairn timer show ID -o json` if they are still needed. If the timer was merely obsolete,
            give such timers a condition. The alert ends an hour after the last rejection.
          runbook: docs/watch.md#cairntimersrefused

      - alert: CairnWorkHeld
        expr: max by (job) (cairn_work_held) == 1
        for: 5m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "Consumer groups and timers have been paused since a restore or recovery. Resume them only if this is the production cluster."
          description: >-
            The pause also covers stream expiry, and keeps a test copy from causing
            external side effects. If this is your production cluster, review `cairn resume --dry-run`, and run `cairn resume`. If
            you restored to undo an expiry rule, remove that rule first.
          runbook: docs/watch.md#cairnworkheld

      # Alerts that use last_over_time keep firing while a node cannot be scraped, for a day or longer.
      - alert: CairnDiskFillsUp
        expr: >-
          (predict_linear(cairn_disk_free_bytes[6h], 3 * 86400) < last_over_time(cairn_disk_reserve_bytes[1d])
          or last_over_time(cairn_disk_free_bytes[1d]) < last_over_time(cairn_disk_reserve_bytes[1d])) and on (job, instance) up
        for: 30m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within three days. Enlarge it."
          description: >-
            Enlarge the disk, or delete streams that are no longer needed, as in docs/deletion.md.
          runbook: docs/watch.md#cairndiskfillsup

      - alert: CairnDiskFull
        expr: cairn_disk_free_bytes < cairn_disk_reserve_bytes
        labels: {severity: critical, audience: operators}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full. Free some space: appends are rejected unless a quorum of voters has space."
          description: >-
            Enlarge the disk, or free space outside the data directory. Do not delete log segments or Raft files. See
            docs/recovery.md#a-disk-is-full.
          runbook: docs/watch.md#cairndiskfull

      - alert: CairnDamage
        # A repair at startup precedes the first scrape, so it may not appear as an increase.
        expr: >-
          increase(cairn_scrub_damaged_segments_total[1d]) > 0
          or (cairn_scrub_damaged_segments_total > 0 and on (job, instance) time() - process_start_time_seconds < 86400)
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "{{ $labels.instance }} found corrupt data on its disk. Repair the data before you replace the disk."
          description: >-
            If `cairn_scrub_repaired_segments_total` also increased, the node has replaced the corrupt file. Otherwise its log
            output names the file, and `cairn repair` fetches it. Replace one disk at a time, as in docs/recovery.md#lost-a-disk,
            and only while `cairn cluster status` reports that the cluster survives a failure. Otherwise this node may have the
            only copy, so copy its data directory to the new disk.
          runbook: docs/watch.md#cairndamage

      - alert: CairnNodesDiffer
        expr: max by (job) (max_over_time(cairn_tree_differing_nodes[1h])) > 0
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "A node's events or read models diverged from the other nodes. It downloads all data again; investigate the cause."
          description: >-
            A disk was modified or rolled back, or has failed silently. The diverged node logs the position and downloads all data
            from the other nodes. See docs/recovery.md#damaged-data.
          runbook: docs/watch.md#cairnnodesdiffer

      - alert: CairnBackupOld
        expr: time() - max by (job) (max_over_time(cairn_backup_timestamp_seconds[7d])) > 36 * 3600
        for: 1h
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "No backup has completed in the last 36 hours. Run 'cairn backup' and check its output."
          description: >-
            If you use an archive, `cairn cluster status` shows the problem. Otherwise run `cairn backup` manually. Backups of
            stopped nodes are not counted.
          runbook: docs/watch.md#cairnbackupold

      # A standby may have a separate archive, and a superseded node archives another log. They count only if no other
      # node has an archive.
      - alert: CairnArchiveBehind
        expr: >-
          (min by (job) (cairn_archive_age_seconds > 0 unless on (job, instance) (cairn_standby == 1 or cairn_log_superseded == 1))
          or min by (job) (cairn_archive_age_seconds > 0)) > 120
        for: 3m
        labels: {severity: critical, audience: operators}
        annotations:
          summary: "The archive is missing the events of the last few minutes. 'cairn cluster status' shows the cause."
          description: >-
            The voters have not updated their archive for five minutes, so newer events may exist only on the nodes. Uploads by a
            standby do not count, because it may use a separate archive. `cairn cluster status` shows the cause. The alert also
            fires during the initial upload to a new archive.
          runbook: docs/watch.md#cairnarchivebehind

      - alert: CairnArchiveFails
        expr: min_over_time(cairn_archive_failing[10m]) == 1
        for: 30m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "{{ $labels.instance }} cannot write to the archive. 'cairn cluster status' shows the cause."
          description: >-
            `cairn cluster status` shows why the node cannot write to the archive. The missing events are uploaded once it can. If
            `cairn_backup_timestamp_seconds` is recent on another node, that node has taken over, but a standby may use a separate
            archive.
          runbook: docs/watch.md#cairnarchivefails

      - alert: CairnClockOff
        expr: abs(last_over_time(cairn_clock_offset_seconds[1d])) > 0.5 and on (job, instance) up
        for: 5m
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value }} s. Fix its time synchronisation."
          description: >-
            Fix the machine's time synchronisation. If a majority of the clocks were ahead, new events get future timestamps for a
            while. During that time, redelivering a crashed worker's events may take twice as long.
          runbook: docs/watch.md#cairnclockoff

      - alert: CairnTaskFailing
        expr: cairn_task_failing_seconds > 300
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "The background task {{ $labels.task }} of {{ $labels.instance }} has been failing or blocked for five minutes."
          description: >-
            `cairn cluster status` and the node's log show the error. The task's work, such as completing erasures or firing timers,
            is delayed. The node keeps retrying, so it needs no restart after you have fixed the cause. If the error is "no progress",
            check the node's disks and its archive, and restart the node if they work. The task `removal-deadline` reports an overdue
            erasure or deletion with its reason, and `build` reports projections that are paused for lack of disk space.
          runbook: docs/watch.md#cairntaskfailing

      - alert: CairnCertificateExpires
        expr: last_over_time(cairn_certificate_expiry_timestamp_seconds[14d]) - time() < 14 * 86400 and on (job, instance) up
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "A certificate of {{ $labels.instance }}, or its CA, expires within two weeks, or has expired. Renew it."
          description: >-
            Replace the `-tls-cert` and `-tls-key` files, or the `-node-cert` and `-node-key` files. The node reloads them without
            a restart. The date also covers each certificate's chain and CA, so if the certificate itself is still valid, get one
            from a new CA. Nodes with expired certificates cannot reconnect to each other, and eventually lose the quorum.
          runbook: docs/watch.md#cairncertificateexpires

      - alert: CairnTokenExpires
        expr: >-
          max by (job, token) (cairn_token_expiry_timestamp_seconds) - time()
          < clamp_max(max by (job, token) (cairn_token_expiry_timestamp_seconds - cairn_token_created_timestamp_seconds) / 5, 14 * 86400)
        labels: {severity: warning, audience: operators}
        annotations:
          summary: "Token {{ $labels.token }} expires soon, or has just expired. Give its application a new token."
          description: >-
            The alert fires two weeks before expiry, or in the last fifth of a short-lived token's lifetime. It ignores tokens
            valid for less than a day. `cairn token list` shows the expiry times. Prometheus sees tokens only if its own token has
            the `metrics` or `admin` permission.
          runbook: docs/watch.md#cairntokenexpires
