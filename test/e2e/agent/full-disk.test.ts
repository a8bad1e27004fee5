import assert from 'node:assert/strict'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { TestBrowser } from '../../lib/clients/browser.js'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { request } from '../../lib/clients/http-client.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { fillDisk, SmallDisk } from '../../lib/hosts/small-disk.js'
import { startUi } from '../../lib/clients/ui-process.js'
import {
  assertEngineAnswers,
  assertRecovers,
  hasPaused,
  hasBallast,
  on,
  pausedText,
  startFullSwarm,
  statusSays,
  stopsIn,
  takesOnlyRemovals,
  writeUntilPaused,
} from './full-disk-steps.js'

const skip = needs('netns', 'cli')

/** Starts the only manager of a swarm, with a simulated engine, and its data on a small disk. */
async function startManager(t: TestContext): Promise<ClusterNode> {
  const disk = new SmallDisk(48)
  const cluster = await TestCluster.start(1, ['--metrics-addr', '127.0.0.1:0'], { dataRoots: [disk.path] })
  t.after(async () => {
    await cluster.stop()
    disk.remove()
  })
  await cluster.init()
  await hasBallast(disk.path)
  return cluster.node(1)
}

/** Returns the values of `skep_node_disk_pressure` and `skep_manager_disk_full`. */
async function diskMetrics({ skepd }: ClusterNode): Promise<readonly string[]> {
  const port = Number(/serving metrics.*port\D+(\d+)/.exec(skepd.log())?.[1])
  const { text } = await request({ host: '127.0.0.1', port }, 'GET', '/metrics')
  return ['skep_node_disk_pressure', 'skep_manager_disk_full'].map(
    (name) => new RegExp(`^${name}\\{.*hostname="node-1"\\} (\\d)$`, 'm').exec(text)?.[1] ?? 'absent',
  )
}

async function removeService({ docker }: ClusterNode, name: string): Promise<void> {
  const hasContainer = async () => (await docker.ok('ps -a')).includes(`${name}.1`)
  assert.ok(await hasContainer())
  await docker.ok(`service rm ${name}`)
  assert.ok(!(await hasContainer()), 'on a full disk, success means that the container is gone')
}

test('a single manager with a full disk says so, can remove a service, and returns', { skip }, async (t) => {
  const node = await startManager(t)
  const { docker, skepd } = node
  for (const name of ['one', 'two', 'three', 'four'])
    await docker.ok(`service create -d --name ${name} nginx`)
  await eventually('its tasks', async () => (await docker.ok('ps -q')).trim().split('\n').length === 4)
  assert.deepEqual(await diskMetrics(node), ['0', '0'])
  const freeUpSpace = fillDisk(skepd.dataRoot)
  // A finished removal must not let the writes below use up the ballast, which the next removal needs.
  await removeService(node, 'one')
  await statusSays(
    node,
    /node node-1 gets no new tasks, because the disk of \S+ is full: less than 983 KiB of 48 MiB/,
  )
  assert.deepEqual(await diskMetrics(node), ['1', '0'])

  const acknowledged = await writeUntilPaused(node, node, 'config')
  assert.ok(acknowledged.length > 0)
  assert.ok(readdirSync(join(skepd.dataRoot, 'swarm/ballast')).length >= 32)
  // Whatever has filled the disk also takes the room that the manager has left behind.
  fillDisk(skepd.dataRoot)
  await assertEngineAnswers(node)
  await statusSays(node, pausedText)
  assert.deepEqual(await diskMetrics(node), ['1', '1'])
  assert.match(
    (await skep(node, ['doctor'])).stdout,
    /fail +vote +this manager does not vote until its disk has free space/,
  )
  await removeService(node, 'two')
  // Neither the manager's tables nor a user may take the room for the next removal.
  const logged = skepd.log().length
  await eventually('a try to write the tables', () => skepd.log().includes('could not write objects', logged))
  assert.ok(await takesOnlyRemovals(node))
  await removeService(node, 'three')
  assert.equal((await skep(node, ['prune'])).code, 0)

  freeUpSpace()
  await assertRecovers(node, acknowledged)
  assert.equal(await docker.ok('service ls --format {{.Name}}'), 'four\n')
  assert.deepEqual(await diskMetrics(node), ['0', '0'])
  await hasBallast(skepd.dataRoot)
})

test('a container goes although the ballast runs out during its stop', { skip }, async (t) => {
  const { manager } = await startFullSwarm(
    t,
    `--name first ${on('manager')}`,
    `--name second ${on('manager')} ${stopsIn('40s')}`,
    `--name crashes ${on('worker')} --replicas 10 --restart-delay 0s --container-label skep.sim.exit=1@500ms`,
  )
  const { docker, skepd } = manager
  await docker.ok('service rm first')
  const removal = docker.ok('service rm second')
  await eventually('the commit', async () => !(await docker.ok('service ls')).includes('second'))
  // The restarts of the third service would take a while to use up the ballast.
  const ballast = join(skepd.dataRoot, 'swarm/ballast')
  for (const piece of readdirSync(ballast)) rmSync(join(ballast, piece), { force: true })
  await eventually('the manager to pause', () => {
    fillDisk(skepd.dataRoot)
    return hasPaused(manager)
  })
  await removal
  assert.doesNotMatch(await docker.ok('ps -a'), /second/)
  assert.match(await docker.ok('info --format {{.Swarm.Error}}'), /no ballast files left/)
})

test('a single manager without free inodes keeps working, also after a restart', { skip }, async (t) => {
  const node = await startManager(t)
  await node.docker.ok('service create -d --name web nginx')
  await node.skepd.kill('SIGTERM')
  const freeUpSpace = fillDisk(node.skepd.dataRoot, 'inodes')
  await node.skepd.restart()
  fillDisk(node.skepd.dataRoot, 'inodes')
  await assertEngineAnswers(node)
  await statusSays(node, /is full: less than 40 of 2000 inodes are free/)
  const { stdout: top } = await skep(node, ['usage'])
  assert.match(top, /DISK/)
  assert.doesNotMatch(top, / of 48 MiB/, "skep usage shows only the engine's disk")
  await node.docker.ok('config create kept -', 'content')
  await node.docker.ok('service rm web')
  freeUpSpace()
  await assertRecovers(node, ['kept'])
})

test('the dashboard names a full disk until it has room', { skip: skip || needs('chromium') }, async (t) => {
  const { skepd } = await startManager(t)
  const { ui, url } = await startUi(skepd.host)
  t.after(() => ui.signal('SIGKILL'))
  const browser = await TestBrowser.start()
  t.after(() => browser.stop())
  const { page } = browser
  await page.goto(url)
  await page.locator('main', { hasText: 'Capacity' }).waitFor()
  const freeUpSpace = fillDisk(skepd.dataRoot)
  const problem = page
    .getByRole('listitem')
    .filter({ hasText: /node-1 gets no new tasks, because .* is full/ })
  await problem.getByText('skep prune --dry-run --node node-1').waitFor()
  await page.getByRole('row', { name: /node-1.*low on disk space/ }).waitFor()
  freeUpSpace()
  await page.getByRole('row', { name: /node-1.*ready/ }).waitFor()
  assert.deepEqual(browser.errors, [])
})
