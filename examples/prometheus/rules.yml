# Alerts for the nodes of one network, scraped as the job "hypernode". See docs/operate/monitoring.md.
groups:
  - name: hypernode
    rules:
      - alert: HypernodeDown
        expr: up{job="hypernode"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: >-
            Check the machine's power and network, then run `systemctl status hypernode` on it.
            If the node runs, check `http` in its configuration.

      - alert: HypernodeNotHealthy
        # A node that starts or catches up is not healthy either, and needs some minutes. On a coin's network, one that
        # listens before it signs needs some rounds, and is degraded if something keeps it from listening.
        expr: >-
          hypernode_healthy == 0 unless on (instance) (
            hypernode_health{state="starting"} == 1
            and on (instance) hypernode_health_reason{code=~"listening|restoring"} == 1
            and on (instance) hypernode_registration
          )
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not been healthy for 10 minutes"
          description: Run `hypernode status` on it, which says what happened and what to do.

      - alert: HypernodeMemberAway
        # Nodes wait before they call a member away, so the rule need not. New and voided members are not up either,
        # which is why somebody must be away. One alert for each member, however many nodes miss it.
        expr: count by (member) (hypernode_member_up == 0 and on (instance) hypernode_members{state="away"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "The member {{ $labels.member }} is away"
          description: >-
            Tell its owner. `hypernode members` shows since when.
            Seals stop when more than a third of the voters' weight is away.

      - alert: HypernodeSealsLate
        expr: hypernode_seal_age_rounds >= 2 and hypernode_sync_behind == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The newest seal at {{ $labels.instance }} is {{ $value }} rounds old"
          description: No new record becomes final. Run `hypernode status` to see which voters are missing, and tell their owners.

      - alert: HypernodeSlotsMissed
        # A restart can cost a slot or two, which does no harm. An idle network needs blocks only every half hour, so a member has
        # few slots in an hour. There the share of six hours counts: a fifth or more.
        expr: >-
          round(increase(hypernode_slots_missed_total[1h])) >= 3
          or round(increase(hypernode_slots_lost_total[1h])) >= 3 and on (instance) hypernode_is_voter
          or round(increase(hypernode_slots_missed_total[6h])) >= 3
          and 4 * increase(hypernode_slots_missed_total[6h]) >= increase(hypernode_slots_forged_total[6h])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has missed {{ $value }} slots lately"
          description: Run `hypernode duties` on it for the reason. See docs/operate/status.md.

      - alert: HypernodeDiskNearlyFull
        # 1 GiB, below which `hypernode check` warns too.
        expr: hypernode_disk_free_bytes < 2 ^ 30
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk space left"
          description: The node stops working on a full disk. Free some space, or move the database as in docs/operate/storage.md.

      - alert: HypernodeRecordsRefused
        expr: hypernode_health_reason{code=~"disk_reserve|records_refused"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses records, because a member's disk is down to its reserve"
          description: Run `hypernode status` on it, which says whose records and whose disk. See docs/operate/storage.md.

      - alert: HypernodeKeySpaceFails
        # The node has waited already, so that a restart of a program is no alarm.
        expr: hypernode_health_reason{code=~"space_down|space_stuck|space_differs|space_full"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A key space of the store or the EVM fails at {{ $labels.instance }}: {{ $labels.code }}"
          description: Run `hypernode status` on it, which names the key space and says what to do.

      - alert: HypernodeKeySpaceNearlyFull
        expr: hypernode_health_reason{code="space_nearly_full"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A key space at {{ $labels.instance }} is nearly full"
          description: Run `hypernode status` on it to see which. Delete what you no longer need, and compact the store's history.

      - alert: HypernodeArchiveFailing
        expr: hypernode_health_reason{code="archive_failing"} == 1
        labels: {severity: warning}
        annotations:
          summary: "The last push of {{ $labels.instance }} to its archive has failed"
          description: Its backup is getting old. Run `hypernode status` on it for the error.

      - alert: HypernodeClockWrong
        # On a coin's network, a node that is healthy and names its clock only awaits the launch, or the slot after a boot.
        expr: >-
          hypernode_clock_trusted == 0
          unless on (instance) (hypernode_healthy == 1 and on (instance) hypernode_health_reason{code="clock"} == 1)
          or abs(hypernode_clock_offset_seconds) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is not trusted, or more than 2 seconds from those of its peers"
          description: With a wrong clock a node signs late or not at all. Run `sudo timedatectl set-ntp true` on it, then `hypernode check`.

      - alert: HypernodeUpdateNeeded
        expr: hypernode_update_needed == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} needs a newer version"
          description: >-
            The members are deciding, or have decided, on a parameter that this version does not know.
            Once it applies, the node signs nothing. Update it as in docs/operate/updates.md.

      - alert: HypernodeRegistrationFails
        expr: hypernode_health_reason{code=~"registration_refused|registration_ended|registration_differs|not_heard"} == 1
        labels: {severity: critical}
        annotations:
          summary: "The registration of {{ $labels.instance }} needs attention: {{ $labels.code }}"
          description: You are losing rewards, or soon will. Run `hypernode status` on it, which says why and what to send.

      - alert: HypernodeLedgerStale
        # The node knows how often its coin has a block, so the rule needs no age of its own.
        expr: hypernode_health_reason{code="ledger_stale"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The PoW ledger that {{ $labels.instance }} relies on is out of date"
          description: Check that its PoW node runs and is in sync. If it has none, tell the network's maintainers.

      - alert: HypernodeQuorumThin
        # One alert, however many nodes report it.
        expr: count(hypernode_health_reason{code="quorum_thin"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Seals will stop if a few more voters fail
          description: Keep your nodes running, and put off maintenance. `hypernode status` says how much weight may still fail.

      - alert: HypernodePayoutsStopped
        expr: hypernode_health_reason{code=~"payouts_stopped|payouts_overdue"} == 1
        labels: {severity: critical}
        annotations:
          summary: "The holders are not paid, says {{ $labels.instance }}: {{ $labels.code }}"
          description: Run `hypernode maintainer` on the server that pays, which says what to do.

      - alert: HypernodePayoutsNeedAttention
        # The timer warns when its wallet covers fewer than two payouts. So this rule needs no token that may see the balance.
        expr: hypernode_health_reason{code="payouts_warning"} == 1
        labels: {severity: warning}
        annotations:
          summary: "The wallet of {{ $labels.instance }} will soon be short, or a payee needs a look"
          description: Run `hypernode maintainer` on it, which shows the warning and the balance.

      - alert: HypernodeReaderFails
        # One alert for each reader, however many others miss it.
        expr: min by (reader) (hypernode_reader_agrees) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The reader {{ $labels.reader }} does not answer, is behind, or differs from the others"
          description: Run `hypernode maintainer` on another reader. Nobody can register once half of the readers fail.

      - alert: HypernodeCoinReorganised
        # One alert, however many readers report it. It lasts for a day.
        expr: max(hypernode_reorganisation_depth and on (instance) hypernode_health_reason{code="coin_reorganised"} == 1)
        labels: {severity: critical}
        annotations:
          summary: "Other blocks have replaced {{ $value }} blocks of the coin"
          description: Run `hypernode maintainer` on a reader for the heights. See docs/maintainer/look-after.md.

      - alert: HypernodeReleaseExpiring
        # The latest date counts, since a reader may not have fetched a renewal yet.
        expr: max(hypernode_release_end_timestamp_seconds) - time() < 30 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The release expires within 30 days, or has expired
          description: Boards then refuse it. Renew it as in docs/internals/releases.md.

      - alert: HypernodeTrustDiffers
        expr: hypernode_health_reason{code=~"trust_divided|trust_differs"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} and other nodes trust different keys: {{ $labels.code }}"
          description: Keep it running, and run `hypernode status` on it. See docs/maintainer/trust.md.

      - alert: HypernodeMonitorDown
        # The homes have confirmed the failure already, so the rule need not wait. One alert for each monitor, however
        # many nodes report it.
        expr: count by (monitor, member) (hypernode_monitor_up == 0)
        labels: {severity: critical}
        annotations:
          summary: "The monitor {{ $labels.monitor }} of {{ $labels.member }} is down"
          description: "`hypernode monitor show` with its name says what has failed, since when, and which homes see it."

      - alert: HypernodeUnnamedMonitorDown
        # Without a token, a node names only public monitors, but counts all of its own. So this takes the named ones
        # of the node's own member from that count.
        expr: >-
          hypernode_monitors{state="down"} > on (instance) (
            count by (instance) (
              hypernode_monitor_up == 0
              and on (instance, member) label_replace(hypernode_info, "member", "$1", "name", "(.*)")
            )
            or on (instance) 0 * hypernode_monitors{state="down"}
          )
        labels: {severity: critical}
        annotations:
          summary: "A monitor of {{ $labels.instance }} that is not public is down"
          description: Run `hypernode monitor list` on it. If Prometheus has a token, its alerts name the monitor.

      - alert: HypernodeCertificateEnding
        # The latest date counts, since a node may not have heard of a renewal yet.
        expr: max by (monitor, member) (hypernode_monitor_certificate_end_timestamp_seconds) - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.member }}'s monitor {{ $labels.monitor }} has less than 14 days left"
          description: Renew it, or find out why it is no longer renewed. `hypernode monitor show` with its name gives the date.
