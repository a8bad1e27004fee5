import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { replaceFile, type IoEnv } from '../../env/io.js'
import type { WriteArgs } from '../../manager/control/interface.js'
import { WitnessLocator } from '../../manager/witness/location.js'
import { getCluster } from '../../model/cluster/cluster-of.js'
import { LostWitnessError, type WitnessRunnerOptions } from '../../raft/bucket/index.js'
import type { Store } from '../../store/store.js'
import type { SwarmDirectory } from '../membership/state-file.js'

/** Writes this manager's check of the bucket to the store, through the leader. */
export type NoteWitnessCheck = (check: WriteArgs<'noteWitnessCheck'>) => Promise<void>

/**
 * Connects Raft's witness in a bucket to this manager. The bucket and its credentials come from the manager's own copy
 * of the store, because an election cannot wait for a leader.
 */
export function connectBucketWitness(
  env: IoEnv,
  directory: SwarmDirectory,
  store: Store,
  { nodeId, noteCheck }: { readonly nodeId: string; readonly noteCheck: NoteWitnessCheck },
): Omit<WitnessRunnerOptions, 'memberId' | 'readCommitted' | 'receive'> {
  const locator = new WitnessLocator(env, env.web)
  const path = join(directory.managerFiles, 'bucket-witness')
  return {
    locate(id) {
      const { backupTarget, bucketWitness } = getCluster(store.view) ?? {}
      if (bucketWitness?.id !== id)
        throw new Error('this manager has not loaded the settings of the bucket yet')
      return locator.locate(backupTarget, bucketWitness)
    },
    lastSeen: {
      read: () => Promise.resolve(env.files.read(path)),
      replace: (text) => replaceFile(env.files, path, text, 0o600),
    },
    async onChecked(witnessId, error) {
      const check = {
        nodeId,
        ...(error !== undefined && { error: error.message }),
        ...(error instanceof LostWitnessError && { isLost: true as const }),
      }
      const known = getCluster(store.view)?.bucketWitness?.checks ?? []
      if (!known.some((other) => isDeepStrictEqual(other, check))) await noteCheck({ witnessId, ...check })
    },
  }
}
