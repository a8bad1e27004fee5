import assert from 'node:assert/strict'
import type { Cluster } from './cluster.js'
import { databaseName, volumeName, type Invariants } from './invariants.js'
import { pause } from './world.js'

/** What can happen to the database's data while it is scaled to 0. `Invariants` notices a start on the wrong data. */

/** Long enough for a task to start if nothing holds it back. */
const temptationMs = 15_000
/** Long enough for a node to look for other writers, and to report them. */
const reportMs = 15_000

/** Damages the data, and returns the function with which the user repairs it. */
type Accident = (cluster: Cluster, invariants: Invariants) => Promise<() => Promise<void>>

const accidents: Readonly<Record<string, Accident>> = {
  'pruned volumes'(cluster, invariants) {
    findDataNode(cluster, invariants).engine.volumes.forget(volumeName)
    return Promise.resolve(async () => {
      const oldCopies = cluster.machines.map(({ engine }) => engine.volumes.get(volumeName))
      invariants.noteEmptyStart()
      assert.ok(await cluster.call('forget', ({ control }) => control.forgetVolume({ name: volumeName })))
      // If the task has gone to the source of an earlier move, it waits until the user deletes that copy.
      await pause(cluster.world, temptationMs)
      for (const [at, { engine }] of cluster.machines.entries())
        if (engine.volumes.get(volumeName) === oldCopies[at]) engine.volumes.forget(volumeName)
    })
  },

  async 'second writers'(cluster, invariants) {
    const { engine } = findDataNode(cluster, invariants)
    await engine.images.pull('app:1', { delayMs: 0 })
    const Mounts = [{ Type: 'volume', Source: volumeName, Target: '/data' }]
    const container = engine.create('compose-db-1', () => ({ Image: 'app:1', HostConfig: { Mounts } }))
    await container.start()
    const isReported = () => cluster.problems().some(({ kind }) => kind === 'second-writer')
    return async () => {
      const isDatabase = ({ spec, state }: typeof container) =>
        spec.name.startsWith(databaseName) && state === 'running'
      assert.ok(engine.containers().some(isDatabase), 'another writer delays a restart')
      assert.ok(await cluster.until(reportMs, isReported), 'the status hides the other writer')
      await container.stop(0)
      assert.ok(await cluster.until(reportMs, () => !isReported()), 'the status reports a stopped writer')
    }
  },
}

/** Lets each accident happen to a swarm at rest, and repairs it later. */
export async function haveAccidents(
  cluster: Cluster,
  invariants: Invariants,
  converge: () => Promise<void>,
): Promise<void> {
  const { world } = cluster
  const scale = async (Replicas: number) => {
    const updated = await cluster.call(`scale to ${Replicas}`, async ({ view, control }) => {
      const { id, version, spec } = view.services.by('name', databaseName)[0] ?? assert.fail('no database')
      const scaled = { ...spec, Mode: { Replicated: { Replicas } } }
      await control.updateService({ id, version, spec: scaled, registryAuthFrom: 'spec', rollback: 'none' })
    })
    assert.ok(updated, 'a swarm at rest refuses to scale the database')
  }
  for (const [name, damage] of Object.entries(accidents)) {
    await scale(0)
    await converge()
    const repair = await damage(cluster, invariants)
    await scale(1)
    await pause(world, temptationMs)
    await repair()
    await converge()
    world.count(name)
  }
}

function findDataNode({ machines }: Cluster, { dataHost }: Invariants) {
  return machines.find(({ name }) => name === dataHost) ?? assert.fail('the database has no data')
}
