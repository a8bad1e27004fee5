# Alerts for a swarm of Skep. Every manager exports what it knows, so the rules take the greatest or the least
# of what they say. docs/reference/problems.md lists the metrics.
groups:
  - name: skep
    rules:
      - alert: SwarmNeedsAttention
        expr: max by (kind) (skep_problems) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The swarm has a problem of the kind {{ $labels.kind }}.'
          action: '`skep status` names it, and the remedies.'

      - alert: SwarmHasNoLeader
        expr: max(swarm_manager_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The swarm has no leader, and accepts no changes.
          action: Start the managers that are down. If they are lost, see docs/backups.md.

      - alert: SwarmHasNoSpareManager
        expr: max(skep_managers_spare) == 0 and count(swarm_node_manager == 1) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: If one more manager fails, the swarm accepts no changes.
          action: Look at `docker node ls`, and bring the managers back that are not reachable.

      - alert: SwarmNodeDown
        expr: max(swarm_manager_nodes{state="down"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} nodes of the swarm are down.'
          action: Look at `docker node ls`. Remove a node that does not come back with `docker node rm`.

      - alert: ServiceNotConverged
        expr: max by (service, stack, state) (skep_service_state{state=~"updating|pending|paused"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Service {{ $labels.service }} has been {{ $labels.state }} for 5 minutes.'
          action: '`skep status {{ $labels.service }}` says why.'

      - alert: ServiceFailing
        expr: max by (service, stack) (skep_service_state{state="failing"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Tasks of service {{ $labels.service }} end soon after their start.'
          action: '`docker service logs {{ $labels.service }}` says why.'

      - alert: ServiceRolledBack
        expr: max by (service, stack) (skep_service_state{state="rolled-back"}) == 1
        labels: { severity: warning }
        annotations:
          summary: 'The last update of service {{ $labels.service }} failed and was rolled back.'
          action: '`skep history {{ $labels.service }}` shows what was changed. The next update ends this alert.'

      - alert: CertificateExpiresSoon
        expr: (skep_certificate_expiry_timestamp_seconds - time() < 7 * 86400) and skep_certificate_expiry_timestamp_seconds > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The certificate of {{ $labels.instance }} runs out in {{ $value | humanizeDuration }}.'
          action: The node renews it by itself if it reaches a manager. Look at its log.

      - alert: BackupIsOld
        expr: time() - max(skep_last_backup_timestamp_seconds > 0) > 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The last backup of the swarm is {{ $value | humanizeDuration }} old.'
          action: Give the swarm a bucket with `skep backup target`, or see `skep backup ls`.

      - alert: NetworkShortOfAddresses
        expr: >-
          max by (network, subnet) (skep_network_used_addresses
          / (skep_network_used_addresses + skep_network_free_addresses)) > 0.75
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the addresses of network {{ $labels.network }} are in use.'
          action: Move services to another network, or create the network anew with a larger subnet.
