import { createDockerApi } from '../../../src/migrate/docker-api.js'
import { readSwarmObjects, type SwarmObjects } from '../../../src/migrate/swarm-objects.js'
import type { DockerCli } from '../clients/docker-cli.js'
import type { DockerVersion } from './docker-versions.js'
import type { Dockerd } from './dockerd.js'
import { eventually } from '../eventually.js'

/** Docker 28.5 cannot allocate an IPv6 subnet for an overlay network, and Docker 20.10 starts no task without one. */
const ipv6Subnets = { '28.5': '', '20.10': ' --subnet fd00:8::/64' }

const networks = {
  ranged: '-d overlay --subnet 10.9.0.0/16 --ip-range 10.9.5.0/24 --gateway 10.9.0.254 --attachable',
  sealed: '-d overlay --opt encrypted --internal',
  unused: '-d overlay --label a=b',
  bridged: '-d bridge --scope swarm',
  lan: '-d macvlan --scope swarm --config-from lan-config',
}

const sleeps = 'busybox sleep 1000'

/** The arguments of each service, and the desired and actual state of each task once the swarm is at rest. */
const services: Readonly<Record<string, readonly [args: string, tasks: string]>> = {
  db: [
    `--network ranged --mount src=data,dst=/data --mount dst=/cache --secret password --config settings --stop-grace-period 1m ${sleeps}`,
    'running/running',
  ],
  dual: [
    `--network name=dual,alias=both --endpoint-mode dnsrr --restart-delay 1ms ${sleeps}`,
    'running/running',
  ],
  agent: [`--mode global --network host ${sleeps}`, 'running/running'],
  local: [`--network bridged --network lan ${sleeps}`, 'running/running'],
  idle: [`--replicas 0 --network sealed --publish 80 --mount src=archive,dst=/data ${sleeps}`, ''],
  pending: [`--constraint node.labels.disk==ssd --network ranged ${sleeps}`, 'running/pending'],
  paused: [
    `--replicas 2 --update-delay 1h --restart-condition none --stop-grace-period 0s ${sleeps}`,
    'running/running running/running',
  ],
  failed: ['--restart-max-attempts 1 --restart-delay 1ms busybox false', 'shutdown/failed shutdown/failed'],
  once: ['--restart-condition on-failure busybox true', 'shutdown/complete'],
  sweep: ['--mode global-job busybox true', 'complete/complete'],
  batch: ['--mode replicated-job --replicas 2 busybox true', 'complete/complete complete/complete'],
}

/** Fills the swarm of a real dockerd with unusual objects, and reads them once they are at rest. */
export async function createOddSwarm(
  dockerd: Dockerd,
  docker: DockerCli,
  version: DockerVersion,
): Promise<SwarmObjects> {
  await Promise.all([
    dockerd.importBusybox(),
    docker.ok('network create --config-only --subnet 10.7.0.0/24 -o parent=eth0 lan-config'),
    docker.ok('secret create password -', 'hunter2'),
    docker.ok('config create --label a=b settings -', 'debug = true'),
  ])
  await docker.ok(`network create -d overlay --ipv6 --subnet 10.8.0.0/24${ipv6Subnets[version]} dual`)
  for (const [name, args] of Object.entries(networks)) await docker.ok(`network create ${args} ${name}`)
  await Promise.all(
    Object.entries(services).map(([name, [args]]) =>
      docker.ok(`service create -d --no-resolve-image --name ${name} ${args}`),
    ),
  )
  const expected = Object.fromEntries(Object.entries(services).map(([name, [, tasks]]) => [name, tasks]))
  await untilAtRest(dockerd, expected)
  await docker.ok('service update -d --no-resolve-image --entrypoint missing paused')
  return untilAtRest(dockerd, { ...expected, paused: 'running/running shutdown/failed shutdown/shutdown' })
}

function untilAtRest(dockerd: Dockerd, expected: Readonly<Record<string, string>>): Promise<SwarmObjects> {
  return eventually('the tasks to come to rest', async () => {
    const objects = await readSwarmObjects(createDockerApi(() => dockerd.socketPath))
    for (const { ID, Spec, UpdateStatus } of objects.services) {
      // Docker 20.10 sometimes gives a task of `dual` a wrong address, ends the task, and tries again.
      const tasks = objects.tasks.filter(
        ({ ServiceID, Status }) => ServiceID === ID && (Spec.Name !== 'dual' || Status.State === 'running'),
      )
      const states = tasks.map(({ DesiredState, Status }) => `${DesiredState}/${Status.State}`).sort()
      if (states.join(' ') !== (expected[Spec.Name ?? ''] ?? '') || UpdateStatus?.State === 'updating')
        throw new Error(
          `${Spec.Name} has ${states.join(' ')}: ${tasks.map(({ Status }) => Status.Err).join()}`,
        )
    }
    return objects
  })
}
