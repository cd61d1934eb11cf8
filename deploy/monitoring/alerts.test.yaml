# Unit tests for alerts.yaml. Run them with 'promtool test rules alerts.test.yaml'.
# 1x9 is ten times 1, 5-1x9 counts down from 5, and _x9 is a gap in which scrapes failed.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: one leads, and nothing is wrong
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x60'}
      - {series: 'cairn_leader{job="a",instance="2"}', values: '0x60'}
      - {series: 'up{job="a",instance="1"}', values: '1x60'}
      - {series: 'up{job="a",instance="2"}', values: '1x60'}
      - {series: 'cairn_survivable_failures{job="a",instance="1"}', values: '1x60'}
      - {series: 'cairn_wanted_voters{job="a",instance="1"}', values: '3x60'}
      - {series: 'cairn_member_alive{job="a",instance="1",member="2",role="voter"}', values: '1x9 0x2 1x60'} # a restart
      - {series: 'cairn_member_lag_events{job="a",instance="1",member="2",role="voter"}', values: '0x60'}
      - {series: 'cairn_http_appends_total{job="a",instance="1",outcome="no-leader"}', values: '0x9 1x60'} # once
      - {series: 'cairn_projection_stopped_rows{job="a",instance="1",projection="p",state="live"}', values: '0x60'}
      - {series: 'cairn_projection_stopped_rows{job="a",instance="1",projection="p",state="building"}', values: '1x60'}
      - {series: 'cairn_disk_free_bytes{job="a",instance="1"}', values: '52560000-100x60'} # full in a year
      - {series: 'cairn_disk_reserve_bytes{job="a",instance="1"}', values: '10x60'}
      - {series: 'cairn_scrub_damaged_segments_total{job="a",instance="1"}', values: '0x60'}
      - {series: 'cairn_tree_differing_nodes{job="a",instance="1"}', values: '0x60'}
      - {series: 'cairn_clock_offset_seconds{job="a",instance="1"}', values: '0.1x60'}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="a",instance="1"}', values: '31536000x60'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 20m, exp_samples: []}
      - {expr: 'ALERTS', eval_time: 1h, exp_samples: []}

  - name: one node reports a broken link, and another cluster only restarts a node
    interval: 1m
    input_series:
      - {series: 'cairn_cluster_problems{job="a",instance="1",kind="link"}', values: '0x9'}
      - {series: 'cairn_cluster_problems{job="a",instance="2",kind="link"}', values: '0 1x8'}
      - {series: 'cairn_cluster_problems{job="b",instance="1",kind="unreachable"}', values: '0x2 1 1 0x4'}
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x9'}
    promql_expr_test:
      - {expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{alertname="CairnDegraded",job="a"}', value: 1}]}

  - name: one cluster keeps electing leaders, and another has two elections and a rolling restart
    interval: 1m
    input_series:
      - {series: 'cairn_unplanned_elections_total{job="a",instance="1"}', values: '1x40 2x9 3x60'}
      - {series: 'cairn_unplanned_elections_total{job="a",instance="2"}', values: '0x45 1x65'}
      - {series: 'cairn_unplanned_elections_total{job="b",instance="1"}', values: '1x40 2x4 3x2 0x60'}
      - {series: 'cairn_leadership_changes_total{job="b",instance="1"}', values: '1x40 2+1x9 12x60'}
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x110'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 50m, exp_samples: []}
      - {expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 52m, exp_samples: [{labels: '{alertname="CairnFrequentElections",job="a"}', value: 1}]}
      - {expr: 'ALERTS', eval_time: 75m, exp_samples: []}

  - name: none leads
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x3 0x9'}
      - {series: 'cairn_leaderless_seconds{job="a",instance="1"}', values: '0x3 60+60x9'}
    promql_expr_test:
      - {expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{alertname="CairnNoLeader",job="a"}', value: 1}]}

  - name: all nodes of a cluster are gone for more than a day, and another cluster lives
    interval: 10m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x3 _x200'}
      - {series: 'cairn_leader{job="b",instance="1"}', values: '1x200'}
    promql_expr_test:
      - {expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 30h, exp_samples: [{labels: '{alertname="CairnNoLeader",job="a"}', value: 1}]}

  - name: there never was a node
    interval: 1m
    input_series:
      - {series: 'up{job="a"}', values: '0x9'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{alertname="CairnNoLeader"}', value: 1}]}

  - name: two clusters are in one job
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x9'}
      - {series: 'cairn_leader{job="a",instance="2"}', values: '0 0 1x7'}
      - {series: 'cairn_leader{job="b",instance="1"}', values: '1x3 0x9'} # these two change places
      - {series: 'cairn_leader{job="b",instance="2"}', values: '0x2 1x9'}
    promql_expr_test:
      - {expr: 'count by (alertname, job) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{alertname="CairnTwoLeaders",job="a"}', value: 1}]}

  # 3 is gone. 1 leads until minute 8, then 2, and in between Prometheus finds no leader.
  - name: a member is away while the leader changes
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x8 0x20'}
      - {series: 'cairn_leader{job="a",instance="2"}', values: '0x9 1x20'}
      - {series: 'cairn_survivable_failures{job="a",instance="1"}', values: '0x8 _x20'}
      - {series: 'cairn_survivable_failures{job="a",instance="2"}', values: '_x9 0x20'}
      - {series: 'cairn_wanted_voters{job="a",instance="1"}', values: '3x8 _x20'}
      - {series: 'cairn_wanted_voters{job="a",instance="2"}', values: '_x9 3x20'}
      - {series: 'cairn_member_alive{job="a",instance="1",member="3",role="voter"}', values: '1x4 0x3 stale _x20'}
      - {series: 'cairn_member_alive{job="a",instance="2",member="3",role="non-voter"}', values: '_x9 0x9 1x9'}
    promql_expr_test:
      - expr: 'count by (alertname, member) (ALERTS{alertname="CairnMemberAway",alertstate="firing"})'
        eval_time: 10m # 5 minutes after it went away
        exp_samples: [{labels: '{alertname="CairnMemberAway",member="3"}', value: 1}]
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="CairnMemberAway"}', value: 1}, {labels: '{alertname="CairnNextFailureStops"}', value: 1}]
      - {expr: 'ALERTS{alertname="CairnMemberAway"}', eval_time: 25m, exp_samples: []} # it is back

  # 1 leads, and from minute 10 on Prometheus cannot scrape it, because its certificate has expired. 2 still follows it.
  - name: the leader cannot be scraped
    interval: 1m
    input_series:
      - {series: 'up{job="a",instance="1"}', values: '1x9 0x60'}
      - {series: 'up{job="a",instance="2"}', values: '1x70'}
      - {series: 'up{job="other",instance="9"}', values: '0x70'} # not a node
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x9 stale'}
      - {series: 'cairn_leader{job="a",instance="2"}', values: '0x70'}
      - {series: 'cairn_leaderless_seconds{job="a",instance="2"}', values: '0x70'}
      - {series: 'cairn_survivable_failures{job="a",instance="1"}', values: '0x9 stale'}
      - {series: 'cairn_wanted_voters{job="a",instance="1"}', values: '3x9 stale'}
      - {series: 'cairn_member_alive{job="a",instance="1",member="3",role="voter"}', values: '0x9 stale'}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="a",instance="1"}', values: '600x9 stale'}
      - {series: 'cairn_clock_offset_seconds{job="a",instance="1"}', values: '-3x9 stale'}
      - {series: 'cairn_disk_free_bytes{job="a",instance="1"}', values: '9x9 stale'}
      - {series: 'cairn_disk_reserve_bytes{job="a",instance="1"}', values: '10x9 stale'}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="CairnCertificateExpires"}', value: 1}
          - {labels: '{alertname="CairnClockOff"}', value: 1}
          - {labels: '{alertname="CairnDiskFillsUp"}', value: 1}
          - {labels: '{alertname="CairnMemberAway"}', value: 1}
          - {labels: '{alertname="CairnNextFailureStops"}', value: 1}
          - {labels: '{alertname="CairnNotScraped"}', value: 1}

  - name: a member is removed while it is away
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x20'}
      - {series: 'cairn_member_alive{job="a",instance="1",member="1",role="voter"}', values: '1x20'}
      - {series: 'cairn_member_alive{job="a",instance="1",member="3",role="voter"}', values: '0x9 stale'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{value: 1}]}
      - {expr: 'ALERTS', eval_time: 11m, exp_samples: []}

  - name: a node alone
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x20'}
      - {series: 'cairn_survivable_failures{job="a",instance="1"}', values: '0x20'}
      - {series: 'cairn_wanted_voters{job="a",instance="1"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 20m, exp_samples: []}

  - name: a member does not catch up
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x30'}
      - {series: 'cairn_member_alive{job="a",instance="1",member="2",role="voter"}', values: '1x30'}
      - {series: 'cairn_member_lag_events{job="a",instance="1",member="2",role="voter"}', values: '20000+5x30'}
    promql_expr_test:
      - {expr: 'count by (alertname, member) (ALERTS{alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{alertname="CairnMemberBehind",member="2"}', value: 1}]}

  - name: appends are refused again and again, a row has stopped, and a segment is damaged
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x20'}
      - {series: 'cairn_http_appends_total{job="a",instance="1",outcome="disk-full"}', values: '0x3 1+1x20'}
      - {series: 'cairn_projection_stopped_rows{job="a",instance="1",projection="p",state="live"}', values: '0x3 2x20'}
      - {series: 'cairn_projection_stopped_rows{job="a",instance="2",projection="p",state="live"}', values: '0x3 2x20'}
      - {series: 'cairn_projection_blocked_position{job="a",instance="1",projection="p"}', values: '0x3 17x20'}
      - {series: 'cairn_projection_large_rows{job="a",instance="1",projection="p",state="live"}', values: '0x3 1x20'}
      - {series: 'cairn_scrub_damaged_segments_total{job="a",instance="1"}', values: '0x3 1x20'}
      - {series: 'cairn_tree_differing_nodes{job="a",instance="1"}', values: '0x3 1 0x20'} # for a moment
    promql_expr_test:
      - expr: 'count by (alertname, outcome, projection) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="CairnAppendsRefused",outcome="disk-full"}', value: 1}
          - {labels: '{alertname="CairnDamage"}', value: 1}
          - {labels: '{alertname="CairnNodesDiffer"}', value: 1}
          - {labels: '{alertname="CairnProjectionBlocked",projection="p"}', value: 1}
          - {labels: '{alertname="CairnRowsLarge",projection="p"}', value: 1}
          - {labels: '{alertname="CairnRowsStopped",projection="p"}', value: 1}

  - name: a node repairs a file at two consecutive starts, so its counter never changes
    interval: 5m
    input_series:
      - {series: 'cairn_scrub_damaged_segments_total{job="a",instance="1"}', values: '1x340'}
      - {series: 'process_start_time_seconds{job="a",instance="1"}', values: '0x323 97200x16'} # restarts after 27 hours
      - {series: 'cairn_scrub_damaged_segments_total{job="a",instance="2"}', values: '0x340'}
      - {series: 'process_start_time_seconds{job="a",instance="2"}', values: '0x340'}
    promql_expr_test:
      - {expr: 'count by (instance) (ALERTS{alertname="CairnDamage"})', eval_time: 1h, exp_samples: [{labels: '{instance="1"}', value: 1}]}
      - {expr: 'ALERTS{alertname="CairnDamage"}', eval_time: 26h, exp_samples: []}
      - {expr: 'count by (instance) (ALERTS{alertname="CairnDamage"})', eval_time: 28h, exp_samples: [{labels: '{instance="1"}', value: 1}]}

  - name: disks are full for half a minute, and appends are refused meanwhile
    interval: 15s
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x80'}
      - {series: 'cairn_http_appends_total{job="a",instance="1",outcome="disk-full"}', values: '0x12 5 9x67'}
      - {series: 'cairn_disk_free_bytes{job="a",instance="1"}', values: '900x11 499 499 900x67'}
      - {series: 'cairn_disk_reserve_bytes{job="a",instance="1"}', values: '500x80'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: [{labels: '{alertname="CairnDiskFull"}', value: 1}]}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 6m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 8m, exp_samples: []}

  - name: work is parked, late and held
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x20'}
      - {series: 'cairn_group_events{job="a",instance="1",group="mailer",state="parked"}', values: '0x3 2x20'}
      - {series: 'cairn_group_events{job="a",instance="1",group="mailer",state="waiting"}', values: '5x20'}
      - {series: 'cairn_group_oldest_event_seconds{job="a",instance="1",group="mailer"}', values: '3500+60x20'}
      - {series: 'cairn_group_oldest_event_seconds{job="a",instance="1",group="busy"}', values: '20x20'}
      - {series: 'cairn_work_held{job="a",instance="1"}', values: '0x3 1x20'}
    promql_expr_test:
      - expr: 'count by (alertname, group) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="CairnEventsParked",group="mailer"}', value: 1}
          - {labels: '{alertname="CairnWorkHeld"}', value: 1}
          - {labels: '{alertname="CairnWorkLate",group="mailer"}', value: 1}

  - name: a timer is refused unexpectedly
    interval: 1m
    input_series:
      - {series: 'cairn_timers_refused_total{job="a",instance="1"}', values: '0x4 1x80'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="CairnTimersRefused"}', eval_time: 3m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertname="CairnTimersRefused"})', eval_time: 10m, exp_samples: [{labels: '{alertname="CairnTimersRefused"}', value: 1}]}
      - {expr: 'ALERTS{alertname="CairnTimersRefused"}', eval_time: 80m, exp_samples: []}

  - name: a disk is full in a day
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x60'}
      - {series: 'up{job="a",instance="1"}', values: '1x60'}
      - {series: 'cairn_disk_free_bytes{job="a",instance="1"}', values: '144000-100x60'}
      - {series: 'cairn_disk_reserve_bytes{job="a",instance="1"}', values: '10x60'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1h, exp_samples: [{labels: '{alertname="CairnDiskFillsUp"}', value: 1}]}

  # The node was restarted after 10 hours, and has forgotten the backup.
  - name: the last backup was yesterday, then two days ago
    interval: 10m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x300'}
      - {series: 'cairn_backup_timestamp_seconds{job="a",instance="1"}', values: '3600x60 0x240'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 26h, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 40h, exp_samples: [{labels: '{alertname="CairnBackupOld"}', value: 1}]}

  - name: one node keeps the archive up to date, and then none does
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x30'}
      - {series: 'up{job="a",instance="1"}', values: '1x30'}
      - {series: 'cairn_archive_age_seconds{job="a",instance="1"}', values: '60+60x30'}
      - {series: 'cairn_archive_age_seconds{job="a",instance="2"}', values: '5x20 65+60x9'}
      - {series: 'cairn_archive_age_seconds{job="a",instance="3"}', values: '0x30'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 20m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 26m, exp_samples: [{labels: '{alertname="CairnArchiveBehind"}', value: 1}]}

  - name: a node can't reach the archive for a minute, then for an hour
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x120'}
      - {series: 'up{job="a",instance="1"}', values: '1x120'}
      - {series: 'cairn_archive_failing{job="a",instance="1"}', values: '0x5 1 0x50 1x63'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 55m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 110m, exp_samples: [{labels: '{alertname="CairnArchiveFails"}', value: 1}]}

  - name: one node is slow for a minute, and another permanently
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x60'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="1",kind="append",le="0.25"}', values: '0+1000x4 4000+1000x55'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="1",kind="append",le="0.5"}', values: '0+1000x4 4000+1000x55'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="1",kind="append",le="1"}', values: '0+1000x60'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="1",kind="append",le="+Inf"}', values: '0+1000x60'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="2",kind="append",le="0.25"}', values: '0+1000x20 20950+950x39'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="2",kind="append",le="0.5"}', values: '0+1000x20 20950+950x39'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="2",kind="append",le="1"}', values: '0+1000x60'}
      - {series: 'cairn_http_wait_seconds_bucket{job="a",instance="2",kind="append",le="+Inf"}', values: '0+1000x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 16m, exp_samples: []}
      - {expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})', eval_time: 40m, exp_samples: [{labels: '{alertname="CairnSlow",instance="2"}', value: 1}]}

  - name: a token for 90 days has 14 left after half an hour, and one for 5 days has 2 left
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="1"}', values: '1x60'}
      - {series: 'cairn_token_expiry_timestamp_seconds{job="a",instance="1",token="long"}', values: '1211400x60'}
      - {series: 'cairn_token_created_timestamp_seconds{job="a",instance="1",token="long"}', values: '-6564600x60'}
      - {series: 'cairn_token_expiry_timestamp_seconds{job="a",instance="1",token="short"}', values: '172800x60'}
      - {series: 'cairn_token_created_timestamp_seconds{job="a",instance="1",token="short"}', values: '-259200x60'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 25m, exp_samples: []}
      - {expr: 'count by (alertname, token) (ALERTS{alertstate="firing"})', eval_time: 35m, exp_samples: [{labels: '{alertname="CairnTokenExpires",token="long"}', value: 1}]}

  - name: uploads by a standby do not hide that the voters' archive is behind
    interval: 1m
    input_series:
      - {series: 'cairn_archive_age_seconds{job="both",instance="1"}', values: '60+60x10'}
      - {series: 'cairn_archive_age_seconds{job="both",instance="far"}', values: '5x10'}
      - {series: 'cairn_standby{job="both",instance="far"}', values: '1x10'}
      - {series: 'cairn_archive_age_seconds{job="healthy",instance="1"}', values: '5x10'}
      - {series: 'cairn_archive_age_seconds{job="healthy",instance="far"}', values: '60+60x10'}
      - {series: 'cairn_standby{job="healthy",instance="far"}', values: '1x10'}
      - {series: 'cairn_archive_age_seconds{job="only",instance="far"}', values: '60+60x10'}
      - {series: 'cairn_standby{job="only",instance="far"}', values: '1x10'}
    promql_expr_test:
      - expr: 'count by (job) (ALERTS{alertname="CairnArchiveBehind",alertstate="firing"})'
        eval_time: 9m
        exp_samples: [{labels: '{job="both"}', value: 1}, {labels: '{job="only"}', value: 1}]

  - name: the old region returns after a failover, and the new log is not archived
    interval: 1m
    input_series:
      - {series: 'cairn_leader{job="a",instance="old"}', values: '1x10'}
      - {series: 'cairn_leader{job="a",instance="far"}', values: '1x10'}
      - {series: 'cairn_standby{job="a",instance="old"}', values: '0x10'}
      - {series: 'cairn_log_superseded{job="a",instance="old"}', values: '1x10'}
      - {series: 'cairn_log_superseded{job="a",instance="far"}', values: '0x10'}
      - {series: 'cairn_archive_age_seconds{job="a",instance="old"}', values: '5x10'}
      - {series: 'cairn_archive_age_seconds{job="a",instance="far"}', values: '60+60x10'}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="CairnLogSuperseded",instance="old"}', value: 1}
          - {labels: '{alertname="CairnTwoLeaders"}', value: 1}
          - {labels: '{alertname="CairnArchiveBehind"}', value: 1}

  - name: a background task fails for ten minutes
    interval: 1m
    input_series:
      - {series: 'cairn_task_failing_seconds{job="a",instance="1",task="erasure"}', values: '0+60x10 0x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="CairnTaskFailing"}', eval_time: 4m, exp_samples: []}
      - expr: 'count by (alertname, task) (ALERTS{alertname="CairnTaskFailing",alertstate="firing"})'
        eval_time: 7m
        exp_samples: [{labels: '{alertname="CairnTaskFailing",task="erasure"}', value: 1}]
      - {expr: 'ALERTS{alertname="CairnTaskFailing"}', eval_time: 12m, exp_samples: []}
