import { nodeHasFeature, leftoversFeature } from '../../model/cluster/cluster-version.js'
import { volumeCalls } from '../../wire/calls/volume-calls.js'
import type { CalleeOf } from '../../wire/rpc/index.js'
import type { LoopFactory } from '../loop/loop.js'
import { removeIfRedundant } from './leftover-removal.js'
import { listLeftovers } from './leftovers.js'

const hourMs = 3600_000
/** How long a user can return to a leftover, even if it holds nothing unique. */
const leftoverLifetimeMs = 7 * 24 * hourMs
/** A check may read whole volumes, so it is rare. A new leader first lets the swarm settle. */
const checks = { firstMs: hourMs, everyMs: 24 * hourMs }

/** Deletes the leftovers that are older than `leftoverLifetimeMs`, and provably hold nothing unique. */
export function createLeftoverLoop(getCallee: CalleeOf): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    const nodes = newQueue({ firstMs: checks.firstMs, maxMs: checks.everyMs })

    async function checkNode(id: string, signal: AbortSignal): Promise<void> {
      const node = view.nodes.get(id)
      if (node === undefined || node.witness) return
      nodes.addAfter(id, checks.everyMs)
      if (node.status.state !== 'ready' || !nodeHasFeature(node, leftoversFeature)) return
      const options = { signal, purpose: 'expiry of leftovers' }
      const context = { readView: () => Promise.resolve(view), getCallee, options }
      const volumes = await getCallee(id).call(volumeCalls.list, { paths: [], skipSizes: true }, options)
      for (const leftover of listLeftovers(view, node, volumes)) {
        const { sinceMs = Infinity, volume, origin } = leftover
        if (env.nowMs() - sinceMs < leftoverLifetimeMs) continue
        const subject = { node: id, volume: volume.name, origin }
        try {
          if ((await removeIfRedundant(context, leftover)) === undefined)
            env.log.info(subject, 'deleted a leftover that held nothing unique')
        } catch (error) {
          signal.throwIfAborted()
          env.log.warn(
            { ...subject, err: error },
            'could not check a leftover; it stays until the next check',
          )
        }
      }
    }

    for (const { id } of view.nodes.unsorted()) nodes.addAfter(id, checks.firstMs)
    return {
      name: 'leftovers',
      onChange({ table, id, before, after }) {
        if (table !== 'nodes') return
        if (after === undefined) nodes.forget(id)
        else if (before === undefined) nodes.addAfter(id, checks.firstMs)
      },
      tick: () => nodes.runEach(checkNode),
    }
  }
}
