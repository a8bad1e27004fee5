// The rotation of the keys as an operation. `manager/key-rotation-loop.ts` runs it.
import { swarmJobId } from '../../model/backups/backups.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import { hasReached, type RotationStep } from '../../model/cluster/key-rotation.js'
import type { Cluster, OperationStatus } from '../../model/objects.js'
import { done, getOperationId, keyRotationId, running } from '../../model/operations/operations.js'
import { listStoredKeys, planNextStep, type KeySource } from '../keys/inventory.js'
import type { RecordedKind } from './kind.js'

/**
 * Says why a step needs a person, if it does. An unlock key that nobody has seen would lock the swarm at the next
 * restart. And the backup key is not stored in advance, because a thief can read the store until the root is replaced.
 */
export function explainNeedForUser(cluster: Cluster, step: RotationStep): string | undefined {
  if (step === 'swarm' && cluster.unlockKey !== undefined) return 'to show the new unlock key'
  if (step === 'backups' && cluster.backupTarget !== undefined) return 'to bring the new key of the backups'
  return undefined
}

export const createRotationKind = (parts: KeySource['parts']): RecordedKind => ({
  isForAdmins: true,
  list(view, unixMs) {
    const { keyRotation, backupTarget } = requireCluster(view)
    if (keyRotation === undefined) return []
    const savesSwarm = backupTarget !== undefined && hasReached(keyRotation, 'backups')
    const operation = {
      id: keyRotationId,
      kind: 'rotate-keys',
      subject: 'the swarm',
      status: describeRotation({ view, parts }, unixMs),
      childIds: savesSwarm ? [getOperationId('backup', swarmJobId)] : [],
      updatedAtMs: keyRotation.startedAtMs,
    } as const
    return [operation]
  },
})

function describeRotation(source: KeySource, unixMs: number): OperationStatus {
  const cluster = requireCluster(source.view)
  const keys = listStoredKeys(source, unixMs)
  const next = planNextStep(source.view, keys)
  if (next === undefined) {
    const refusals = keys.flatMap((key) => key.refusals)
    return done(["Skep has replaced its keys. 'skep keys ls' lists the others", ...refusals].join('. '))
  }
  if (next.waitsFor.length > 0) return running('checking', `Waiting for ${next.waitsFor.join('; ')}`)
  const need = explainNeedForUser(cluster, next.step)
  if (need !== undefined) return running('waiting', `Waiting for 'skep keys rotate' ${need}`)
  return running('switching', 'Replacing the keys', cluster.keyRotation?.obstacle)
}
