services:
  a:
    image: busybox
    cpus: 1.5
    cpu_shares: 73
    cpu_quota: 50000
    cpuset: '0,1'
    mem_limit: 512m
    mem_reservation: 256mb
    memswap_limit: -1
    mem_swappiness: 10
    shm_size: 67108864
    pids_limit: -1
    oom_score_adj: -500
    stop_grace_period: 1m30s
    stop_signal: SIGQUIT
    init: true
    tty: 'true'
    stdin_open: 'false'
    user: '1000:1000'
    working_dir: /app
    hostname: host
    domainname: example.com
    platform: linux/amd64
    runtime: runc
    isolation: default
    userns_mode: host
    uts: host
    cgroup: host
    cgroup_parent: m-executor
    group_add: [mail, 1001]
    security_opt: ['no-new-privileges:true', 'seccomp:unconfined']
    device_cgroup_rules: ['c 1:3 mr']
    dns_opt: [use-vc]
    healthcheck: { test: [NONE] }
    environment:
      {
        BOOL: true,
        FLOAT: 1.50,
        INT: 0o17,
        EXP: 1e3,
        BIG: 12345678901,
        NOTHING,
        DATE: '2024-01-01',
        QUOTED: '010',
        OLD_OCTAL: 010,
        YES: yes,
        HEX: 0x1F,
      }
    restart: on-failure:3
    attach: false
