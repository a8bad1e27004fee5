# Three managers and two workers on simulated engines, with the stack of `npm run demo`:
#
#   docker compose up -d
#   export DOCKER_HOST=tcp://127.0.0.1:2371      (2372, 2373: the other managers)
#   docker node ls
#   docker stack ps shop
#
# The dashboard is at http://127.0.0.1:2371/ui.
#
# The API has no TLS here: whoever reaches a published port rules the swarm, so they are on loopback only.

x-node: &node
  image: skep
  # manager1 builds the image for all. A registry's image of this name would be somebody else's.
  pull_policy: never
  command: --host tcp://0.0.0.0:2375 --allow-insecure-tcp --engine ${SKEP_ENGINE:-simulated}
  restart: unless-stopped
  healthcheck:
    test:
      - CMD
      - node
      - --eval
      # `fetch` would take several times as much processor time.
      - "http.get('http://127.0.0.1:2375/_ping', (r) => process.exit(r.statusCode === 200 ? 0 : 1))"
    # On a busy machine, five daemons can take minutes to start, and frequent checks slow them further.
    start_period: 5m
    interval: 10s
    timeout: 30s

services:
  manager1:
    <<: *node
    build:
      context: .
      args:
        BUILD_IMAGE: ${SKEP_BUILD_IMAGE:-node:22-bookworm}
        RUNTIME_IMAGE: ${SKEP_RUNTIME_IMAGE:-node:22-bookworm-slim}
    hostname: manager1
    ports: ['127.0.0.1:2371:2375']
    volumes: ['manager1:/var/lib/skep']
    networks: { swarm: { ipv4_address: 10.77.77.11 } }
  manager2:
    <<: *node
    hostname: manager2
    ports: ['127.0.0.1:2372:2375']
    volumes: ['manager2:/var/lib/skep']
    networks: { swarm: { ipv4_address: 10.77.77.12 } }
  manager3:
    <<: *node
    hostname: manager3
    ports: ['127.0.0.1:2373:2375']
    volumes: ['manager3:/var/lib/skep']
    networks: { swarm: { ipv4_address: 10.77.77.13 } }
  worker1:
    <<: *node
    hostname: worker1
    volumes: ['worker1:/var/lib/skep']
    networks: { swarm: { ipv4_address: 10.77.77.21 } }
  worker2:
    <<: *node
    hostname: worker2
    volumes: ['worker2:/var/lib/skep']
    networks: { swarm: { ipv4_address: 10.77.77.22 } }

  # Joins them into one swarm, deploys demo/compose.yaml if the swarm has no services, and ends.
  swarm:
    image: skep
    pull_policy: never
    entrypoint: [node, demo/containers.mjs]
    command: [manager1, manager2, manager3, worker1, worker2]
    # A step can fail on a busy machine. The next run continues with the remaining nodes.
    restart: on-failure
    networks: [swarm]
    depends_on:
      manager1: { condition: service_healthy }
      manager2: { condition: service_healthy }
      manager3: { condition: service_healthy }
      worker1: { condition: service_healthy }
      worker2: { condition: service_healthy }

volumes:
  manager1:
  manager2:
  manager3:
  worker1:
  worker2:

# Fixed addresses: a container that is made anew is found where its node was.
networks:
  swarm:
    ipam:
      config:
        - subnet: 10.77.77.0/24
