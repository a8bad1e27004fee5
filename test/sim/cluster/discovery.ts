import assert from 'node:assert/strict'
import { memoize } from '../../../src/env/memoize.js'
import { usesDiscovery } from '../../../src/model/services/discovery.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { DiscoveryCache } from '../../../src/features/discovery/worker/cache.js'
import type { View } from '../../../src/store/schema.js'
import type { Cluster } from './cluster.js'
import type { Machine } from './machine.js'
import { pause } from './world.js'
import { discoverCall, type DiscoveryRequest } from '../../../src/features/discovery/calls.js'
import { managersReplying } from '../../lib/fakes/calls.js'

export const proxyName = 'proxy_main'

const hasProxy = (view: View) => view.services.countBy('name', proxyName) > 0

/** The discovery sockets of all machines, and their rules. */
export class DiscoverySockets {
  readonly #cluster: Cluster
  readonly #copyOf = memoize((process: NonNullable<Machine['process']>) => {
    const managers = managersReplying(async (_name, args) => {
      const response = await process.node?.membership?.managers.call(discoverCall, args as DiscoveryRequest)
      if (JSON.stringify(response ?? '').includes('REVISION'))
        this.#cluster.world.fail(new Error('a manager has sent an environment for discovery'))
      return response
    })
    return new DiscoveryCache(process.env, managers)
  })

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** Once the swarm has a proxy, reads on every machine, whether it runs that proxy or not. */
  async read(): Promise<readonly (View | undefined)[]> {
    const cluster = this.#cluster
    if (!cluster.managers.some(({ view }) => hasProxy(view))) return []
    const read = async ({ name, process }: Machine) => {
      if (process?.node?.membership === undefined) return undefined
      return (await cluster.attempt(`discover on ${name}`, () => this.#copyOf(process).read()))?.result.view
    }
    return Promise.all(cluster.machines.map(read))
  }

  /** Checks that the nodes with a proxy see the tasks of the swarm, which must be at rest. */
  async checkAtRest(): Promise<void> {
    const { leader, machines, world } = this.#cluster
    const truth = leader?.manager?.view
    if (truth === undefined || !hasProxy(truth)) return
    // A refresh that began during a fault may last until its call times out.
    await pause(world, discoverCall.limits.timeoutMs + 1000)
    const views = await this.read()
    const versions = (view?: View) => view?.tasks.list().map(({ id, version }) => `${id} ${version}`)
    for (const [at, { name, membership }] of machines.entries()) {
      const own = truth.tasks.by('node', membership?.identity.nodeId ?? '')
      if (
        !own.some(
          (task) => usesDiscovery(task.serviceAnnotations.labels) && task.status.state === TaskState.Running,
        )
      )
        continue
      assert.deepEqual(
        versions(views[at]),
        versions(truth),
        `${name} discovers other tasks than the leader has`,
      )
      world.count('discoveries')
    }
  }
}
