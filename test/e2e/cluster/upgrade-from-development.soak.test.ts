// Upgrades running swarms of the builds before Skep 0.1.0. With SKEP_TEST_RECORD set, it also keeps their recordings.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { skepdPath } from '../../lib/cluster/programs.js'
import { developmentBuilds, recordedOrder, recordingOfBuild } from '../../lib/cluster/recorded-swarm.js'
import { eventually } from '../../lib/eventually.js'
import { RecordingLab } from '../../lib/labs/recording-lab.js'
import { needs } from '../../lib/needs.js'
import { buildProgramsOf } from '../../lib/release/history.js'

const skip = needs('cli', 'engine', 'nftables', 'conda', 'go', 'dnsmasq')

for (const commit of developmentBuilds) {
  test(`this build takes over a swarm of commit ${commit}`, { skip }, async (t) => {
    const lab = new RecordingLab()
    t.after(() => lab.stop())
    lab.programs = buildProgramsOf(commit)
    await lab.setUp(['8c7e6745', 'bb01bf43'].includes(commit) ? 'skep grant' : undefined)
    await lab.deploy(2)
    const keeps = process.env['SKEP_TEST_RECORD'] !== undefined
    const archive = keeps ? recordingOfBuild(commit) : join(lab.directory, 'recording.tar.gz')
    const schema = execFileSync('git', ['show', `${commit}:test/unit/schema/version-1.txt`], {
      encoding: 'utf8',
    })
    const { unlockKey } = await lab.record(archive, schema, ['bucket'])

    const listContainers = () =>
      Promise.all(
        lab.hosts.all.map(({ docker }) => docker.ok('ps --quiet --filter label=com.docker.swarm.task.id')),
      )
    const containers = await listContainers()
    lab.programs = dirname(skepdPath)
    for (const { skepd } of lab.cluster.nodes) await skepd.install(skepdPath)
    await lab.cluster.node(1).docker.ok('swarm unlock', unlockKey)
    await eventually('a converged swarm', () => lab.run('skep status'))
    assert.deepEqual(await listContainers(), containers)

    await useSwarm(lab)
    await rebuildSwarm(lab)
  })
}

async function useSwarm(lab: RecordingLab): Promise<void> {
  const readRelease = () => lab.inTask('shop_web', 'echo $RELEASE')
  await lab.run('skep history shop && skep audit && skep rollback shop')
  await eventually('the first release', async () => (await readRelease()) === '1')
  await lab.run('docker service update --detach --label-add team=a shop_db')
  await lab.deploy(3)
  assert.equal(await readRelease(), '3')
  assert.equal(await lab.inTask('shop_db', 'cat /data/orders'), recordedOrder)

  await lab.inTask('shop_db', 'echo mistake >/data/orders')
  await lab.run('skep volume restore shop_data')
  assert.equal(await lab.inTask('shop_db', 'cat /data/orders'), recordedOrder)
  await lab.run('skep backup now')
  await startLocalImage(lab)
  await eventually('a converged swarm', () => lab.run('skep status'))
}

/** Starts `tools_idle` from the swarm's own copy of its image. */
async function startLocalImage(lab: RecordingLab): Promise<void> {
  for (const { docker } of lab.hosts.all) {
    const listed = await docker.ok('image ls --format {{.ID}},{{.Size}}')
    for (const id of new Set(listed.match(/^\w+(?=,[\d.]+k?B$)/gm))) await docker.ok(`image rm --force ${id}`)
  }
  await lab.run('docker service scale --detach tools_idle=1')
  const { host, id } = await lab.task('tools_idle')
  assert.equal(await host.docker.ok(`exec ${id} /busybox cat /motd`), 'welcome')
}

/** Loses all hosts, and restores the backups that the old build has made. */
async function rebuildSwarm(lab: RecordingLab): Promise<void> {
  await lab.destroy()
  rmSync(lab.bucket.directory, { recursive: true })
  cpSync(join(lab.directory, 'recording/bucket'), lab.bucket.directory, { recursive: true })
  await lab.boot([{ engine: 'docker' }, { engine: 'docker' }])
  await lab.follow('skep swarm restore --from')
  await lab.follow('docker node rm --force')
  await lab.hosts.host(2).docker.ok('tag busybox shop:1')
  await lab.cluster.join(2, 'worker')
  await eventually('the worker', async () => /node-2 +Ready/.test(await lab.run('docker node ls')))
  await lab.run('skep volume restore --lost')
  assert.equal(await lab.inTask('shop_db', 'cat /data/orders'), recordedOrder)
  await startLocalImage(lab)
}
