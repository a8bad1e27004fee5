// The stages of a trip from Docker to Skep and back, which must work with each version of Docker.
import assert from 'node:assert/strict'
import { eventually } from '../../lib/eventually.js'
import { apiFields, assertSameFields } from './api-objects.js'
import { password, type MigrationLab } from '../../lib/labs/migration-lab.js'
import { assertStandalone, runStandalone } from './standalone.js'

const graceSeconds = 20
/** Longer than the 10 s that dockerd gives a container when it stops. */
const shutdownSeconds = 13

/** Services that were updated from `V=1` to `V=2`, with the flags that make their way back differ. */
const updated = {
  single: '--mount source=single,target=/data',
  twins: '--mount source=twins,target=/data --replicas 2 --constraint node.role==worker',
  spread: "--mount 'source=spread-{{.Task.Slot}},target=/data' --replicas 2",
  eager: '--mount source=eager,target=/data --update-order start-first --restart-condition on-failure',
}

/** Adds the services and containers that are hard to migrate. The other functions expect them. */
export async function addHardCases(lab: MigrationLab): Promise<void> {
  await lab.run(`docker service create --quiet --name slow --no-resolve-image --stop-grace-period ${graceSeconds}s \\
  --constraint node.role==worker --mount source=slow,target=/data \\
  busybox sh -c 'trap "sleep ${shutdownSeconds}; echo ended >>/data/ends; exit" TERM; sleep 1000000 & wait'`)
  await lab.run('docker run -d --name plain --stop-signal KILL busybox sleep 1000000')
  await lab.run(`docker run -d --name by-id --restart always --stop-signal KILL \\
  --network $(docker network inspect -f '{{.Id}}' shop_front) busybox sleep 1000000`)
  await runStandalone(lab.worker, 'old')
  const create = 'docker service create --quiet --no-resolve-image --stop-signal KILL --update-monitor 1s'
  const createAndUpdate = ([name, flags]: [string, string]) =>
    lab.run(`${create} --name ${name} --env V=1 ${flags} busybox sh -c 'echo $V >>/data/versions; exec sleep 1000000'
docker service update --quiet --no-resolve-image --env-add V=2 ${name}`)
  await Promise.all(Object.entries(updated).map(createAndUpdate))
  await lab.onAll('mkdir /srv/idle')
  await lab.host(2).run('echo kept >/srv/idle/file')
  await lab.run(
    `${create} --detach --name idle --replicas 0 --mount type=bind,source=/srv/idle,target=/data busybox sleep 1000000`,
  )
}

/** Switches to Skep, and checks that all objects and all data are the same afterwards. */
export async function assertSwitch(lab: MigrationLab): Promise<void> {
  const objects = () => apiFields(lab.host(1), lab.options.docker === '20.10' ? '1.41' : '1.51')
  const starts = async () =>
    (await lab.inTasks('shop_shard', 'cat /data/starts')).join('').split('\n').length - 1
  const [before, started] = [await objects(), await starts()]
  assert.match(await lab.migrate('--yes'), /Skep runs the swarm/)
  await lab.assertIntact('Skep')
  // Only this service has a bind mount with files.
  const idleId = (await lab.run('docker service inspect -f {{.ID}} idle')).trim()
  assertSameFields(await objects(), [...before, `/services ${idleId} Spec.Labels.skep.data = "/data"`])
  assert.equal(await starts(), started + 2)
  assert.match(await lab.run('docker ps'), / plain\n/)
  assert.match(await lab.migrate(''), /Skep runs the swarm/)
}

/** Checks that the first switch gave a task its whole grace period. */
export async function assertSlowShutdown(lab: MigrationLab): Promise<void> {
  assert.equal(await lab.worker.run('cat /var/lib/docker/volumes/slow/_data/ends'), 'ended\n')
}

/** Checks the standalone containers after the first switch, and adds some that only Skep has known. */
export async function assertStandaloneReturn(lab: MigrationLab): Promise<void> {
  await assertStandalone(lab.worker, 'old')
  assert.equal(
    await lab.run("docker inspect -f '{{.State.Status}}' by-id; docker rm by-id"),
    'exited\nby-id\n',
  )
  await runStandalone(lab.host(2), 'new')
}

export async function assertNoSecretsOnDisk(lab: MigrationLab): Promise<void> {
  const keys = lab.options.autolock === true ? `-e 'BEGIN PRIVATE KEY' -e SWMKEY` : ''
  // `-xdev` leaves out the tmpfs with the tasks' secrets.
  const search = `find /var/lib/skep /var/log -xdev -type f -exec \\
  grep -lF -e ${password} -e ${btoa(password).slice(0, -4)} -e 'EC PRIVATE KEY' ${keys} {} + || true`
  for (const host of lab.hosts.slice(0, lab.options.managers)) assert.equal(await host.run(search), '')
}

/** Returns to Docker, and checks that each task starts on its data, and that nothing of Skep is left. */
export async function assertUndo(lab: MigrationLab, bridges: readonly string[]): Promise<void> {
  const started = await versions(lab)
  assert.match(await lab.migrate('--undo --yes'), /Docker runs the swarm/)
  const old = (lines: readonly string[]) => lines.filter((line) => line.endsWith(' 1'))
  assert.deepEqual(old(await versions(lab)), old(started), 'a task started with a previous spec')
  assert.deepEqual(new Set(await versions(lab)), new Set(started), 'a task started on another host')
  assert.deepEqual(await gatewayBridges(lab), bridges)
  await lab.assertIntact('Docker')
  assert.match(await lab.run('docker ps'), / plain\n/)
  const left =
    'ls /var/lib/docker /var/lib/skep; docker ps -a; docker network ls; nft list tables; ip -br link'
  for (const text of await lab.onAll(left)) assert.doesNotMatch(text, /before-skep|migration|skep\s|^skg/m)
  await assertStandalone(lab.worker, 'old')
  await assertStandalone(lab.host(2), 'new')
}

/** Checks that the `updated` services still have their previous specs, and rolls one back. */
export async function assertRollback(lab: MigrationLab): Promise<void> {
  const names = Object.keys(updated).join(' ')
  const format = '{{.Spec.TaskTemplate.ContainerSpec.Env}} {{.PreviousSpec.TaskTemplate.ContainerSpec.Env}}'
  assert.equal(await lab.run(`docker service inspect -f '${format}' ${names}`), '[V=2] [V=1]\n'.repeat(4))
  assert.equal(await lab.run("docker config ls --format '{{.Name}}'"), 'shop_page\n')
  await lab.run('docker service rollback --quiet single')
  assert.equal((await lab.inTasks('single', 'tail -n 2 /data/versions')).join(''), '2\n1\n')
  const state = () => lab.run("docker service inspect -f '{{.UpdateStatus.State}}' single")
  await eventually('the end of the rollback', async () => (await state()) === 'rollback_completed\n')
}

export const gatewayBridges = (lab: MigrationLab): Promise<readonly string[]> =>
  lab.onAll("docker network inspect docker_gwbridge --format '{{.IPAM.Config}} {{.Options}}'")

/** The lines that the `updated` services have written at their starts, as `HOST VOLUME VERSION`. */
const versions = async (lab: MigrationLab) =>
  (
    await lab.onAll(`cd /var/lib/docker/volumes; for file in */_data/versions; do
        [ ! -e $file ] || sed "s,^,$(cat /etc/hostname) \${file%%/*} ," $file
      done`)
  )
    .join('')
    .trim()
    .split('\n')
