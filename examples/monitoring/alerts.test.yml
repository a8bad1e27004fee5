# `promtool test rules alerts.test.yml`: a swarm of three managers in which one thing after the other goes wrong.
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  - name: all is well
    interval: 1m
    input_series:
      - { series: 'swarm_manager_leader{instance="a"}', values: 1x30 }
      - { series: 'swarm_manager_leader{instance="b"}', values: 0x30 }
      - { series: 'swarm_node_manager{instance="a"}', values: 1x30 }
      - { series: 'swarm_node_manager{instance="b"}', values: 1x30 }
      - { series: 'skep_managers_spare{instance="a"}', values: 1x30 }
      - { series: 'swarm_manager_nodes{instance="a",state="down"}', values: 0x30 }
      - { series: 'skep_service_state{service="web",stack="shop",state="converged"}', values: 1x30 }
      - { series: 'skep_service_state{service="api",stack="shop",state="updating"}', values: 1x4 }
      - { series: 'skep_network_used_addresses{network="n",subnet="10.0.1.0/24"}', values: 50x30 }
      - { series: 'skep_network_free_addresses{network="n",subnet="10.0.1.0/24"}', values: 206x30 }
      - { series: 'skep_certificate_expiry_timestamp_seconds{instance="a"}', values: 7776000x30 }
      - { series: 'skep_last_backup_timestamp_seconds{instance="a"}', values: 1x200 }
      - { series: 'skep_problems{instance="a",kind="service"}', values: 1x4 0x26 }
    alert_rule_test:
      - { eval_time: 20m, alertname: SwarmNeedsAttention }
      - { eval_time: 200m, alertname: BackupIsOld }
      - { eval_time: 20m, alertname: SwarmHasNoLeader }
      - { eval_time: 20m, alertname: SwarmHasNoSpareManager }
      - { eval_time: 20m, alertname: SwarmNodeDown }
      - { eval_time: 20m, alertname: ServiceNotConverged }
      - { eval_time: 20m, alertname: ServiceFailing }
      - { eval_time: 20m, alertname: ServiceRolledBack }
      - { eval_time: 20m, alertname: CertificateExpiresSoon }
      - { eval_time: 20m, alertname: NetworkShortOfAddresses }

  - name: everything goes wrong
    interval: 1m
    input_series:
      - { series: 'swarm_manager_leader{instance="a"}', values: 0x30 }
      - { series: 'swarm_node_manager{instance="a"}', values: 1x30 }
      - { series: 'swarm_node_manager{instance="b"}', values: 1x30 }
      - { series: 'skep_managers_spare{instance="a"}', values: 0x30 }
      - { series: 'swarm_manager_nodes{instance="a",state="down"}', values: 2x30 }
      - { series: 'skep_service_state{service="web",stack="shop",state="pending"}', values: 1x30 }
      - { series: 'skep_service_state{service="api",stack="shop",state="failing"}', values: 1x30 }
      - { series: 'skep_service_state{service="db",stack="shop",state="rolled-back"}', values: 1x30 }
      - { series: 'skep_network_used_addresses{network="n",subnet="10.0.1.0/24"}', values: 200x30 }
      - { series: 'skep_network_free_addresses{network="n",subnet="10.0.1.0/24"}', values: 50x30 }
      - { series: 'skep_certificate_expiry_timestamp_seconds{instance="a"}', values: 86400x90 }
      - { series: 'skep_last_backup_timestamp_seconds{instance="a"}', values: 1x1600 }
      - { series: 'skep_last_backup_timestamp_seconds{instance="worker"}', values: 0x1600 }
      - { series: 'skep_problems{instance="a",kind="data-left-behind"}', values: 1x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="SwarmNeedsAttention"}', value: 1 }
          - { labels: '{alertname="SwarmHasNoLeader"}', value: 1 }
          - { labels: '{alertname="SwarmHasNoSpareManager"}', value: 1 }
          - { labels: '{alertname="SwarmNodeDown"}', value: 1 }
          - { labels: '{alertname="ServiceNotConverged"}', value: 1 }
          - { labels: '{alertname="ServiceFailing"}', value: 1 }
          - { labels: '{alertname="ServiceRolledBack"}', value: 1 }
          - { labels: '{alertname="NetworkShortOfAddresses"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing",alertname="CertificateExpiresSoon"})
        eval_time: 80m
        exp_samples:
          - { labels: '{alertname="CertificateExpiresSoon"}', value: 1 }
      - expr: count by (alertname) (ALERTS{alertstate="firing",alertname="BackupIsOld"})
        eval_time: 1505m
        exp_samples:
          - { labels: '{alertname="BackupIsOld"}', value: 1 }
