import { getCluster, requireCluster } from '../model/cluster/cluster-of.js'
import { clusterVersion, operationsFeature } from '../model/cluster/cluster-version.js'
import type { RotationStep } from '../model/cluster/key-rotation.js'
import { SwarmError } from '../model/errors.js'
import type { Tx, View } from '../store/store.js'
import { rotateKeys } from './control/keys.js'
import { listStoredKeys, planNextStep } from './keys/inventory.js'
import { prepareRotationStep } from './keys/prepare-step.js'
import { wholeCluster, type LoopFactory } from './loop/loop.js'
import { explainNeedForUser } from './operations/key-rotation.js'
import type { ManagerContext } from './part.js'

/** A step may wait for nodes, certificates or a backup. */
const recheckMs = 500

/** Control loop that takes those steps of a rotation of the keys which need no person. */
export function createKeyRotationLoop(manager: ManagerContext): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { parts } = manager
    const queue = newQueue()

    function findDueStep(view: View): RotationStep | undefined {
      const next = planNextStep(view, listStoredKeys({ view, parts }, env.nowMs()))
      if (next === undefined || next.waitsFor.length > 0) return undefined
      return explainNeedForUser(requireCluster(view), next.step) === undefined ? next.step : undefined
    }

    async function advance(): Promise<void> {
      const step = findDueStep(store.view)
      if (step !== undefined) await takeStep(step)
      queue.addAfter(wholeCluster, recheckMs)
    }

    async function takeStep(step: RotationStep): Promise<void> {
      try {
        await prepareRotationStep(manager, { step })
        await store.update((tx) => {
          if (findDueStep(tx) === step) rotateKeys(tx, { step }, { env, parts })
        })
      } catch (error) {
        if (error instanceof SwarmError) await store.update((tx) => recordObstacle(tx, error.message))
        throw error
      }
    }

    return {
      name: 'key rotation',
      onChange({ table }) {
        // A step that has failed keeps its backoff.
        const isDue = table === 'clusters' && isRotating(store.view) && queue.failures(wholeCluster) === 0
        if (isDue) queue.add(wholeCluster)
      },
      tick() {
        queue.take()
        if (isRotating(store.view) && !queue.isRunning(wholeCluster)) queue.run(wholeCluster, advance)
      },
    }
  }
}

function isRotating(view: View): boolean {
  const step = getCluster(view)?.keyRotation?.step ?? 'finish'
  return step !== 'finish' && clusterVersion(view) >= operationsFeature.since
}

function recordObstacle(tx: Tx, obstacle: string): void {
  const { id, keyRotation } = requireCluster(tx)
  if (keyRotation === undefined || keyRotation.obstacle === obstacle) return
  tx.update('clusters', id, { keyRotation: { ...keyRotation, obstacle } })
}
