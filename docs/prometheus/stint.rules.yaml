# Recording and alerting rules for Stint. Load them with rule_files in prometheus.yml.
# Where `for` is longer than the range of a rate, a fault that has already ended does not fire.
groups:
  - name: stint
    rules:
      # The alerts and the Grafana dashboard share these rates. They also speed up long-range graphs.
      - record: instance_via:stint_checks:rate2m
        expr: sum without (allowed) (rate(stint_checks_total[2m]))
      - record: cluster_allowed:stint_checks:rate2m
        expr: sum by (job, cluster, namespace, allowed) (rate(stint_checks_total[2m]))
      - record: cluster_rule:stint_rule_requests:rate2m
        expr: sum by (job, cluster, namespace, policy, rule, result) (rate(stint_rule_requests_total[2m]))

      # The nodes set the label alert, so these two also cover the causes of later releases.
      - alert: StintHealthCritical
        expr: stint_health_warning{alert="StintHealthCritical"} == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has a critical fault ({{ $labels.cause }})'
          description: Requests fail, or limits are not enforced. Run stint health on the node for the details and the remedy.
      - alert: StintHealthWarning
        expr: stint_health_warning{alert="StintHealthWarning"} == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has a lasting health warning ({{ $labels.cause }})'
          description: Run stint health on the node for the details and the remedy.
      - alert: StintShadowModeLasts
        expr: max by (job, cluster, namespace) (max_over_time(stint_health_warning{cause="shadow"}[5m])) == 1 # a deploy must not restart the wait
        for: 24h
        labels: { severity: ticket }
        annotations:
          summary: shadow mode has been on for a day
          description: Its limits deny nothing. Run stint health to see who has started it, and how to end it.
      - alert: StintUndecided
        expr: instance_via:stint_checks:rate2m{via="unavailable"} > ignoring (via) 0.001 * sum without (via) (instance_via:stint_checks:rate2m)
        for: 3m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is failing open or closed'
          description: No node could decide some checks in time, so failure_mode applied, which usually allows them. The cluster is overloaded, or nodes cannot reach each other. A node crash causes this too briefly to fire the alert.
      - alert: StintPolicyUnknown
        expr: rate(stint_checks_refused_total{cause="policy",authenticated="true"}[2m]) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} lacks the policy that the callers of {{ $labels.door }} ask for'
          description: Their checks are refused, so they probably let requests through without a limit. Run stint health on the node to see the caller and the name. Load that policy, or correct the name.
      - alert: StintChecksRefused
        expr: rate(stint_checks_refused_total[2m]) > 0 unless stint_checks_refused_total{cause="policy",authenticated="true"}
        for: 5m
        labels: { severity: ticket } # any host that reaches the port can cause it
        annotations:
          summary: '{{ $labels.instance }} refuses checks at {{ $labels.door }} because of their {{ $labels.cause }}'
          description: If the caller is your gateway, it probably lets requests through without a limit. Run stint health on the node to see the caller and the fix. Most often the gateway does not send its token.
      - alert: StintDown
        expr: up{job="stint"} == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is down'
          description: Prometheus cannot scrape it. The other nodes take over its partitions. Restart or replace it.
      - alert: StintMembersMissing
        expr: stint_split_members{which="whole"} > ignoring (which) stint_split_members{which="visible"} unless on (job, cluster, namespace) up == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} cannot reach all members'
          description: Prometheus can scrape every node, so either there is a network partition or a member is permanently gone. Each side of a network partition decides independently, according to on_split. Run stint members to see which nodes are missing, and when they will be removed.
      - alert: StintNotReady
        expr: stint_ready == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is not ready'
          description: Its /readyz endpoint lists the reasons.
      - alert: StintNoHolder
        expr: stint_cluster_warning{cause="no-holder"} == 1 and ignoring (cause) stint_ready == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} sees partitions without a holder'
          description: No node decides their checks, so failure_mode applies. The nodes do not respond to each other in time. Run stint health for the cause. Check their CPU and the firewall for the peer port.
      - alert: StintMembersTooFar
        expr: stint_cluster_warning{cause="round-trip"} == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is farther from a peer than its timeouts cover'
          description: Checks may time out, and a failover may be slow or exceed a limit. Set the --patience that stint health names on all nodes, or run one cluster per region.
      - alert: StintUDPBlocked
        expr: stint_cluster_warning{cause="udp"} == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} cannot gossip over UDP'
          description: Changes of membership take longer to spread. Open the gossip port for UDP between all nodes. stint health names the peers.
      - alert: StintOtherCluster
        expr: stint_cluster_warning{cause="other-cluster"} == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is in contact with another cluster'
          description: If the two were meant as one cluster, each admits the whole limit. Run stint health on the node for the addresses and the remedy.
      - alert: StintStartedIncomplete
        expr: stint_cluster_warning{cause="missing-members"} == 1 unless ignoring (cause, which) stint_split_members{which="whole"} > ignoring (which) stint_split_members{which="visible"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has started without some members'
          description: Their counters may have restarted at zero, or they may run behind a network partition. Start them, or correct --join. stint health says which applies.
      - alert: StintLinkFailed
        expr: stint_cluster_warning{cause="link"} == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} sees a failed link between two members'
          description: A third node relays their checks, which takes longer. Check the firewall and the route between the two. stint health names them.
      - alert: StintFilesUnread
        expr: stint_cluster_warning{cause="unread-files"} == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has not read files that may be its own'
          description: They are under --data with another node name, so their counters, overrides and blocks may not apply. Run stint health on the node for the name and the remedy.
      - alert: StintRegionBehind
        expr: stint_region_lag_seconds > 5
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} cannot keep another region up to date'
          description: Callers can get their limit in both regions, and operators' changes may not reach the region in the peer_region label. stint health names the cause.
      - alert: StintRegionSettingsDiffer
        expr: stint_region_members_differing > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has peers with other region settings'
          description: Their hits may not reach all regions. Give all nodes of a cluster the same --region and --regions. stint health names them.
      - alert: StintRegionDrops
        expr: increase(stint_region_charges_total{result="dropped"}[5m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is dropping hits that another region should count'
          description: Its queue is full, so that region will not count them. Restore the link, or give the node more memory. stint members names the longest window that was dropped.
      - alert: StintChecksSlow
        expr: histogram_quantile(0.99, rate(stint_check_duration_seconds_bucket[2m])) > 0.05 and rate(stint_check_duration_seconds_count[2m]) > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is deciding checks slowly'
          description: More than 1% of the requests to one integration, named by the door label, wait over 50 ms for their decision. Check the CPU of all nodes and the network between them. If the nodes are this far apart by design, raise the threshold.
      - alert: StintAccessLogDrops
        expr: rate(stint_proxy_access_log_lines_total{result="dropped"}[2m]) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is dropping access log lines'
          description: Requests are not affected. Check the disk that holds --access-log, or the program that reads it.
      - alert: StintMostDenied
        expr: (cluster_allowed:stint_checks:rate2m{allowed="false"} > 10) > ignoring (allowed) cluster_allowed:stint_checks:rate2m{allowed="true"}
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: more checks are denied than allowed
          description: Open the dashboard of any node to see who is denied. If it is one caller or network, block it. If it is everyone, a limit is too low, or client_ip in the policy does not trust your proxy.
      - alert: StintMemoryFull
        expr: instance_via:stint_checks:rate2m{via="full"} > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has no memory for new keys'
          description: Its memory is full of counters that are denying requests and cannot be evicted, so failure_mode or --on-full decides for new keys. Add a node, or give this one more memory. If it has memory to spare, raise --max-counters.
      - alert: StintMemoryForgets
        expr: increase(stint_lines_evicted_total[5m]) > 0 or increase(stint_lines_left_out_total[5m]) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is evicting counters'
          description: Its memory is full. It evicts counters that are not denying requests, or drops replicas that it would need if another node crashed. Add a node, or give this one more memory. If it has memory to spare, raise --max-counters.
      - alert: StintNoRoomForADeploy
        expr: stint_lines_fill_after_leave > 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has too little memory for a rolling restart'
          description: It has no capacity for the counters that a departing node would hand off, so a restart would evict counters that are not denying requests. Before the next deploy, add a node or give this one more memory. If it has memory to spare, raise --max-counters.
      - alert: StintCountsLost
        expr: increase(stint_partition_resets_total[10m]) > 0 or (stint_cluster_warning{cause="lost-counters"} == 1 unless ignoring (cause) increase(stint_partition_resets_total[65m]) > 0) # the warning lasts an hour, and must not repeat the alert
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has lost the counters of some partitions'
          description: Each affected key may have been granted its limit a second time. Run stint health on the node for the cause.
      - alert: StintCopiesLate
        expr: stint_backup_lag_seconds > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'replication from {{ $labels.instance }} is lagging'
          description: If the node crashes now, more hits are lost than usual. If StintMemoryForgets is also firing, the cause is full memory. Otherwise give the nodes more CPU, or check the network between them.
      - alert: StintLoopStalls
        expr: stint_loop_stall_seconds > 5
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is stalled'
          description: It is not deciding checks, and other nodes take over its partitions. Give it more CPU.
      - alert: StintNodesDisagree
        expr: stint_members_other_ring > 0 or stint_members_other_wire > 0 or stint_members_other_patience > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} disagrees with its peers about the ring, the protocol or the timeouts'
          description: Run stint members to see what differs. If releases or --patience values differ, two nodes may decide for the same key.
      - alert: StintPoliciesDiffer
        expr: stint_members_other_policies > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has different policies from another node'
          description: Load the same policy files on every node. Run stint members to see which policies differ.
      - alert: StintPolicyNotReloaded
        expr: stint_policy_reload_failed > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} failed to reload its policy files'
          description: The previous policies remain active. Run stint policy check to find the error, fix it, and send the node SIGHUP.
      - alert: StintTokensNotReloaded
        expr: stint_token_reload_failed > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} failed to reload its token file'
          description: The previous tokens remain active. The log names the invalid line. Fix it and send the node SIGHUP.
      - alert: StintCertificateEnds
        expr: stint_tls_certificate_due > 0 or stint_tls_reload_failed > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} needs a new TLS certificate'
          description: The certificate has expired or expires soon, or new TLS files failed to load. See the node's log for details.
      - alert: StintTableStale
        expr: stint_policy_table_failing > 0 and stint_policy_table_loaded > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} cannot refresh the table {{ $labels.table }}'
          description: It uses the last good version, so new customers lack their plans. Run stint health to see the error and the table's age.
      - alert: StintTableMissing
        expr: stint_policy_table_loaded == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has never loaded the table {{ $labels.table }}'
          description: The rules that need it limit nothing, or deny if failure_mode is deny. Run stint health to see the error.
      - alert: StintJWTKeysFailing
        expr: stint_jwt_keys_failing > 0 and stint_jwt_keys > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} cannot refresh the JWT keys of {{ $labels.issuer }}'
          description: It uses the last good keys, so failure_mode applies to tokens that are signed with a new key. Run stint health to see the error.
      - alert: StintJWTKeysMissing
        expr: stint_jwt_keys == 0 and stint_jwt_keys_failing > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has no JWT keys for {{ $labels.issuer }}'
          description: Its callers are counted as anonymous, or denied if failure_mode is deny. Run stint health to see the error.
      - alert: StintJWTRejected
        expr: stint_jwt_mostly_rejected > 0
        for: 5m
        labels: { severity: ticket } # any client can cause it
        annotations:
          summary: '{{ $labels.instance }} rejects most tokens of policy {{ $labels.policy }}'
          description: They have {{ $labels.have }}, and the policy expects {{ $labels.expected }}. Their callers are counted as anonymous. Check the policy's jwt section.
      - alert: StintJWTThrottled
        expr: rate(stint_jwt_tokens_total{result="throttled"}[2m]) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is receiving a flood of invalid tokens'
          description: Its CPU budget for invalid signatures is exhausted, so some new tokens are not verified at once. Find the sender with stint top, and block it in front of Stint.
      - alert: StintPushRefused
        expr: stint_policy_push_refused > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} rejected the latest policy push'
          description: It is enforcing other policies. Run stint members to see why, fix the cause, and send the node SIGHUP.
      - alert: StintClockWrong
        expr: abs(stint_clock_off_seconds) > 2
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'the clock of {{ $labels.instance }} is skewed'
          description: Correct the clock, then restart the node.
      - alert: StintSnapshotOld
        expr: stint_snapshot_age_seconds > 300 or increase(stint_snapshot_failures_total[5m]) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is not saving snapshots'
          description: If the whole cluster stops, its counters are lost. Check the disk that holds --data.
      - alert: StintUsageOverflow
        expr: increase(stint_usage_overflows_total[2h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has too many customers for its usage history'
          description: Usage reports lack the least active customers of some rules. Limits are not affected. See stint health for the rules, and raise --usage-keys on all nodes.
      - alert: StintUsageNotSaved
        expr: increase(stint_usage_save_failures_total[5m]) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is not saving its usage history'
          description: The history is only in memory and is lost if the node stops. Check the disk that holds --data.
