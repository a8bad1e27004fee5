scrape_configs:
  - job_name: swarm
    dockerswarm_sd_configs:
      - { role: nodes, host: 'unix:///var/run/docker.sock', refresh_interval: 2s }
      - { role: services, host: 'unix:///var/run/docker.sock', refresh_interval: 2s }
      - { role: tasks, host: 'unix:///var/run/docker.sock', refresh_interval: 2s }
    # Prometheus lists the targets that it drops, with all their labels, and does not scrape them.
    relabel_configs: [{ action: drop }]
