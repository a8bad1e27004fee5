import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { fillDisk, SmallDisk } from '../../lib/hosts/small-disk.js'

export const pausedText = /This manager has stopped voting, because the disk of \S+ (is|was) full/

export const hasBallast = (dataRoot: string) =>
  eventually(`the ballast in ${dataRoot}`, () => readdirSync(join(dataRoot, 'swarm/ballast')).length === 128)

export const hasPaused = async ({ docker }: ClusterNode) =>
  pausedText.test(await docker.ok('info --format {{.Swarm.Error}}'))

/** Creates configs through `via` until `full` has used up its room. Returns the names of the acknowledged ones. */
export async function writeUntilPaused(
  via: ClusterNode,
  full: ClusterNode,
  prefix: string,
): Promise<readonly string[]> {
  const acknowledged: string[] = []
  for (let number = 0; !(await hasPaused(full)); number++) {
    assert.ok(number < 200, 'the manager keeps writing to a full disk')
    const body = { Name: `${prefix}-${number}`, Data: Buffer.alloc(400_000, number).toString('base64') }
    const { status } = await via.skepd.request('POST', '/configs/create', { body })
    if (status === 201) acknowledged.push(body.Name)
  }
  return acknowledged
}

export async function assertEngineAnswers({ docker, skepd }: ClusterNode): Promise<void> {
  assert.ok(skepd.running, skepd.log())
  await docker.ok('ps')
  // dockerd cannot prune its build cache without room, so `system prune` fails there with or without Skep.
  for (const what of ['container', 'image', 'volume']) await docker.ok(`${what} prune -f`)
}

export async function statusSays(node: ClusterNode, text: RegExp): Promise<void> {
  await eventually(`the status to say ${text}`, async () => {
    const { code, stdout, stderr } = await skep(node, ['status'])
    assert.match(stdout + stderr, text)
    return code === 1
  })
}

export async function assertRecovers(node: ClusterNode, acknowledged: readonly string[]): Promise<void> {
  await eventually('the swarm to be healthy', async () => (await skep(node, ['status'])).code === 0)
  const configs = (await node.docker.ok('config ls --format {{.Name}}')).split('\n')
  assert.deepEqual(
    acknowledged.filter((name) => !configs.includes(name)),
    [],
  )
}

/** Starts a manager on a small disk and a worker. Runs a service for each line of flags, then fills that disk. */
export async function startFullSwarm(t: TestContext, ...services: readonly string[]) {
  const disk = new SmallDisk(48)
  const cluster = await TestCluster.start(2, [], { dataRoots: [disk.path] })
  t.after(() => cluster.stop().then(() => disk.remove()))
  await cluster.init()
  await cluster.join(2, 'worker')
  const [manager, worker] = [cluster.node(1), cluster.node(2)]
  for (const flags of services) await manager.docker.ok(`service create -d ${flags} nginx`)
  await eventually(
    'the tasks',
    async () => !/^0/m.test(await manager.docker.ok('service ls --format {{.Replicas}}')),
  )
  await hasBallast(disk.path)
  fillDisk(disk.path)
  await writeUntilPaused(manager, manager, 'config')
  return { manager, worker }
}

export const on = (role: string) => `--constraint node.role==${role}`
export const stopsIn = (time: string) => `--stop-grace-period ${time} --container-label skep.sim.stop=${time}`

export async function takesOnlyRemovals({ docker }: ClusterNode): Promise<boolean> {
  const { stderr } = await docker.run(['config', 'create', 'late', '-'], { input: 'content' })
  return /accepts only removals, because the disk of \S+ is full/.test(stderr)
}
