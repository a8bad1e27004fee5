import { getCluster } from '../model/cluster/cluster-of.js'
import {
  getEncryptionPhase,
  isSwitching,
  wantsEncryption,
  type EncryptionPhase,
} from '../model/networks/encryption.js'
import type { Tx, View } from '../store/store.js'
import { wholeCluster, type LoopFactory } from './loop/loop.js'
import { listAwaitedNodes, listDataPathNodes } from './policy/encryption.js'

/**
 * Control loop that turns the WireGuard encryption of overlay traffic on or off, as the swarm's label `skep.encrypt`
 * asks. All nodes first prepare, and only then switch, so that no traffic is lost. Each phase waits for the nodes to
 * report that they have reached it. `model/networks/encryption.ts` defines the phases.
 */
export const createEncryptionLoop: LoopFactory = ({ env, store, newQueue }) => {
  const queue = newQueue()
  return {
    name: 'encryption',
    onChange({ table }) {
      if (table === 'clusters') queue.add(wholeCluster)
      if (table === 'nodes' && isSwitching(getEncryptionPhase(getCluster(store.view))))
        queue.add(wholeCluster)
    },
    async tick() {
      queue.take()
      if (chooseNextPhase(store.view) === getEncryptionPhase(getCluster(store.view))) return
      const phase = await store.update(advance)
      if (phase !== undefined) env.log.info({ phase }, 'the encryption of the swarm has entered a new phase')
    },
  }
}

/** @returns the new phase; undefined if it is unchanged. */
function advance(tx: Tx): EncryptionPhase | undefined {
  const cluster = getCluster(tx)
  const phase = chooseNextPhase(tx)
  if (cluster === undefined || phase === getEncryptionPhase(cluster)) return undefined
  tx.update('clusters', cluster.id, {
    encryption: phase === 'off' ? undefined : { phase, sinceMs: tx.clusterMs },
  })
  return phase
}

/**
 * Returns the phase that the swarm should have now. If the label changes back during a preparation, the preparation is
 * cancelled, because no node has rerouted its traffic yet. Once nodes are switching, they finish first.
 */
export function chooseNextPhase(view: Pick<View, 'clusters' | 'nodes'>): EncryptionPhase {
  const cluster = getCluster(view)
  const phase = getEncryptionPhase(cluster)
  const target = wantsEncryption(cluster) ? 'on' : 'off'
  if (phase === target || listDataPathNodes(view).length < 2) return target
  if (phase === 'off') return 'preparing-on'
  if (phase === 'on') return 'preparing-off'
  if (phase === 'preparing-on' && target === 'off') return 'off'
  if (phase === 'preparing-off' && target === 'on') return 'on'
  if (listAwaitedNodes(view, phase).length > 0) return phase
  return phaseAfter[phase]
}

const phaseAfter = {
  'preparing-on': 'switching-on',
  'switching-on': 'on',
  'preparing-off': 'switching-off',
  'switching-off': 'off',
} as const
