# Small Compose projects, and what their containers observe. test/e2e/apps/README.md explains the members.
anchors:
  # Compose ignores these, and Skep must cross nodes.
  - &node2 { placement: { constraints: [node.hostname==node-2] } }
  - &node3 { placement: { constraints: [node.hostname==node-3] } }
  - &newer { services: { a: { environment: [VERSION=2] } } }

projects:
  # Names
  service-names:
    compose: { services: { a: { deploy: *node2 }, b: { hostname: bee, deploy: *node3 } } }
    sees: [[a, get b, bee], [a, get bee, bee], [b, get b, bee]]
  bridge:
    compose:
      services: { a: { deploy: *node2 }, b: { hostname: bee, deploy: *node3 } }
      networks: { default: { driver: bridge, driver_opts: { com.docker.network.bridge.name: br-shop } } }
    sees: [[a, get b, bee]]
  container-name:
    compose:
      { services: { a: { deploy: *node2 }, b: { container_name: my_db.1, hostname: bee, deploy: *node3 } } }
    sees: [[a, get my_db.1, bee]]
  generated:
    compose: { services: { a: {}, b: { hostname: bee } } }
    sees: [[a, get generated-b-1, bee]]
  links:
    compose:
      { services: { a: { links: ['b:database'], deploy: *node2 }, b: { hostname: bee, deploy: *node3 } } }
    sees: [[a, get database, bee]]
  aliases:
    compose:
      services:
        a: { networks: [front] }
        b: { hostname: bee, networks: { front: { aliases: [www] }, back: { aliases: [inner] } } }
        c: { networks: [back] }
      networks: { front: {}, back: { internal: true } }
    sees: [[a, get www, bee], [c, get inner, bee], [a, get inner, nothing], [a, get c, nothing]]
  dotted:
    compose: { services: { a: { depends_on: [web.test] }, web.test: { hostname: dot } } }
    sees: [[a, get web.test, dot]]
  domain:
    compose: { services: { a: {}, b: { hostname: mail, domainname: example.test } } }
    sees: [[b, hostname -f, mail.example.test], [a, get mail | cut -d. -f1, mail]]
  own-names:
    compose:
      services:
        a: { deploy: *node2 }
        b: { container_name: hub, hostname: bee, networks: { default: { aliases: [www] } }, deploy: *node3 }
    sees:
      - [b, 'listens b 81 && listens hub 82 && listens www 83 && listens bee 84 && echo yes', 'yes']
      - [a, 'listens own-names-a-1 81 && echo yes', 'yes']
      - [a, 'get hub:82', bee]
  joinable:
    compose: { services: { b: { hostname: bee, deploy: *node3 } } }
    sees: [[host, 'docker run --rm --network joinable_default app wget -Y off -qO- b/hostname', bee]]
  extra-hosts:
    compose:
      services:
        a: { extra_hosts: ['fixed:192.0.2.9', 'host.docker.internal:host-gateway'] }
        b: { hostname: bee, ports: ['8110:80'] }
    sees: [[a, grep fixed /etc/hosts | cut -f1, 192.0.2.9], [a, 'get host.docker.internal:8110', bee]]
  subnet:
    compose:
      services: { a: {} }
      networks: { default: { ipam: { config: [{ subnet: 172.30.5.0/24 }] } } }
    sees: [[a, hostname -i | cut -d. -f1-3, 172.30.5]]

  # Ports
  loopback:
    compose: { services: { a: { hostname: ay, ports: ['127.0.0.1:8101:80'], deploy: *node2 } } }
    sees: [[host, 'get 127.0.0.1:8101', ay], [outside, 'get $HOST:8101', nothing]]
  mixed-ports:
    compose:
      services:
        a: { hostname: ay, ports: ['8102:80', '127.0.0.1:8103:80', '127.0.0.2:8104:80'], deploy: *node3 }
    sees:
      - [outside, 'get $HOST:8102', ay]
      - [host, 'get 127.0.0.1:8103', ay]
      - [host, 'get 127.0.0.2:8104', ay]
      - [outside, 'get $HOST:8103', nothing]
      - [host, 'get 127.0.0.1:8104', nothing]
    update:
      compose: { services: { a: { ports: ['0.0.0.0:8111:80'] } } }
      sees: [[outside, 'get $HOST:8111', ay], [outside, 'get $HOST:8103', nothing]]
  port-range:
    compose: { services: { a: { hostname: ay, ports: ['8105-8106:80', '81'] } } }
    sees: [[outside, 'get $HOST:8105', ay]]
  internal-port:
    compose:
      services: { a: { hostname: ay, ports: ['8107:80'] } }
      networks: { default: { internal: true } }
    sees: [[a, get a, ay], [outside, 'get $HOST:8107', nothing]]
  mode-bridge:
    compose: { services: { a: { hostname: ay, network_mode: bridge, ports: ['8108:80'], deploy: *node2 } } }
    sees: [[outside, 'get $HOST:8108', ay]]
  mode-host:
    compose:
      services:
        a: { network_mode: host, command: httpd -f -h /etc -p 8109, ports: ['8109:8109'] }
        b: { network_mode: host, command: sleep 1d }
    sees: [[b, 'get 127.0.0.1:8109 | grep -c host-', '1']]
  socket:
    compose:
      services:
        proxy: { volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro'] }
        a: { labels: [found=yes] }
        b: { labels: [found=yes] }
    sees:
      [
        [host, docker ps -q --filter label=found | wc -l, '2'],
        [proxy, test -S /var/run/docker.sock; echo yes, 'yes'],
      ]
  mode-none:
    compose: { services: { a: { network_mode: none }, b: { hostname: bee, ports: ['8112:80'] } } }
    sees: [[b, 'get $HOST:8112', bee], [a, 'get $HOST:8112', nothing], [a, get b, nothing]]

  # Environment and command
  values:
    compose:
      services:
        a:
          environment: [A=1, A=1, A=2, 'B={{ title }} {{.Name}}', 'C=$(date) 5$', D=$$HOME, UNSET]
    sees: [[a, 'echo "$A|$B|$C|$D|${UNSET-unset}"', '2|{{ title }} {{.Name}}|$(date) 5$|$HOME|unset']]
  env-files:
    files: { .env: 'WHO=world', a.env: "A=file\nB=file" }
    compose: { services: { a: { env_file: a.env, environment: [B=own, WHO, P=$COMPOSE_PROJECT_NAME] } } }
    sees: [[a, echo $A $B $WHO $P, file own world env-files]]
  variables:
    files:
      .env: "COMPOSE_PROFILES=extra\nCOMPOSE_FILE=compose.yaml:more.yaml"
      more.yaml: 'services: { b: { hostname: bee } }'
    compose: { services: { a: {}, b: { profiles: [extra] }, c: { profiles: [other] } } }
    sees: [[a, get b, bee], [a, get c, nothing]]
  substitution:
    compose: { services: { a: { command: 'sh -c "echo $(echo inner) >/out; sleep 1d"' } } }
    sees: [[a, cat /out, inner]]
  entrypoints:
    compose:
      services:
        a: { image: wrapped, entrypoint: [] }
        b: { image: wrapped, entrypoint: [], command: sleep 2d }
        c: { image: wrapped, command: [] }
        d: { image: wrapped, entrypoint: sleep 3d }
    sees:
      - [
          a,
          &process 'cat /proc/1/cmdline /proc/1/environ | tr ''\0'' ''\n'' | grep -e ^.d$ -e WRAPPED | xargs',
          1d,
        ]
      - [b, *process, 2d]
      - [c, *process, 1d WRAPPED=yes]
      - [d, *process, 3d]
  process:
    compose:
      services:
        a:
          command: sleep 1d
          user: '1000:50'
          group_add: ['60']
          working_dir: /tmp
          read_only: true
          tmpfs: /scratch
          shm_size: 32m
          ulimits: { nofile: 500 }
          sysctls: { net.core.somaxconn: 777 }
    sees:
      - [
          a,
          echo $(id -u) $(id -G) $PWD $(ulimit -n) $(cat /proc/sys/net/core/somaxconn),
          1000 50 60 /tmp 500 777,
        ]
      - [
          a,
          'touch /tmp/x || touch /scratch/x; ls /scratch; grep -o size=32768k /proc/mounts',
          "x\nsize=32768k",
        ]
  tmpfs-options:
    compose: { services: { a: { tmpfs: ['/scratch:rw,nosuid,uid=1000,mode=0750,size=10%'] } } }
    sees: [[a, stat -c %u:%a /scratch, '1000:750']]
  health-check-by-own-name:
    compose:
      services:
        a: { healthcheck: { test: wget -Y off -qO- a/hostname, interval: 1s, retries: 30 }, deploy: *node2 }
        b: { depends_on: { a: { condition: service_healthy } }, deploy: *node3 }
    sees: [[b, get a | grep -cv nothing, '1']]

  # Files
  secrets:
    files: { password: one, .env: TOKEN=t0ken }
    compose:
      services:
        { a: { secrets: [password, token], configs: [{ source: site, target: /etc/site }], deploy: *node2 } }
      secrets: { password: { file: password }, token: { environment: TOKEN } }
      configs: { site: { content: '{{ inline }}' } }
    sees: [[a, cat /run/secrets/* /etc/site, 'onet0ken{{ inline }}']]
    update: { files: { password: two }, compose: *newer, sees: [[a, cat /run/secrets/password, two]] }
  shipped-file:
    files: { site.conf: one }
    compose: { services: { a: { volumes: ['./site.conf:/etc/site.conf:ro'], deploy: *node2 } } }
    sees: [[a, cat /etc/site.conf, one]]
    update: { files: { site.conf: two }, sees: [[a, cat /etc/site.conf, two]] }
  shipped-directory:
    files: { html/index.html: index, html/sub/page.html: page }
    compose: { services: { a: { volumes: ['./html:/html:ro'], deploy: *node3 } } }
    sees: [[a, cat /html/index.html /html/sub/page.html, indexpage]]
  build:
    files: { Dockerfile: "FROM app\nARG WORD\nENV WORD=$WORD\nCOPY code /code", code: one }
    compose: { services: { a: { build: { args: [WORD=hello] }, pull_policy: build, deploy: *node2 } } }
    sees: [[a, echo $WORD $(cat /code), hello one]]
    update: { files: { code: two }, sees: [[a, cat /code, two]] }

  # Data after an update
  named-volume:
    compose:
      services: { a: { volumes: ['data:/data'] }, b: { volumes: ['data:/shared:ro'] } }
      volumes: { data: {} }
    sees: [&write [a, echo kept >/data/file; cat /data/file, kept], [b, cat /shared/file, kept]]
    update: &kept { compose: *newer, sees: [[a, echo $VERSION $(cat /data/file), 2 kept]] }
  anonymous-volume:
    compose: { services: { a: { volumes: [/data] } } }
    sees: [*write]
    update: *kept
  image-volume:
    compose: { services: { a: { image: stateful } } }
    sees: [*write]
    update: *kept
  host-path:
    compose: { services: { a: { volumes: ['./data:/data'] } } }
    sees: [*write]
    update: *kept
  volumes-from:
    compose: { services: { a: { volumes: [/data] }, b: { volumes_from: ['a:ro'] } } }
    sees: [*write, [b, cat /data/file, kept]]

  # Start order
  healthy:
    compose:
      services:
        a:
          command: sh -c 'wget -qO /first b/hostname; sleep 1d'
          depends_on: { b: { condition: service_healthy } }
          deploy: *node2
        b:
          hostname: bee
          command: sh -c 'sleep 3; httpd -f -h /etc'
          healthcheck: { test: wget -qO- 127.0.0.1/hostname, interval: 1s, retries: 300 }
          deploy: *node3
    sees: [[a, cat /first, bee]]
  migration:
    compose:
      services:
        a:
          command: sh -c 'cp /data/log /first; sleep 1d'
          volumes: ['data:/data']
          depends_on: { migrate: { condition: service_completed_successfully } }
        migrate: { command: sh -c 'sleep 1; echo 1 >>/data/log', volumes: ['data:/data'] }
      volumes: { data: {} }
    sees: [[a, cat /first, '1']]
    update:
      compose:
        { services: { a: { environment: [VERSION=2] }, migrate: { command: sh -c 'echo 2 >>/data/log' } } }
      sees: [[a, xargs </first, 1 2]]
  one-shot:
    compose:
      services:
        once:
          {
            command: sh -c 'echo ran >>/data/once',
            volumes: ['data:/data'],
            deploy: { mode: replicated-job },
          }
        again: { command: sh -c 'echo ran >>/data/again; sleep 12', restart: always, volumes: ['data:/data'] }
        a: { volumes: ['data:/data'] }
      volumes: { data: {} }
    # `again` shows that enough time has passed for a restart.
    sees: [[a, head -n2 /data/again | xargs, ran ran], [a, xargs </data/once, ran]]
