// The backup feature's share of `skep keys rotate`. With a new key, backups go to a new subdirectory of the backup
// target. The earlier backups stay readable with the old key.

import { posix } from 'node:path'
import { sorted, withReason, type KeyFinder, type KeyPart } from '../../../manager/keys/key-state.js'
import { repositoryAccess, swarmJobId, swarmRepository, withNewKey } from '../../../model/backups/backups.js'
import { requireCluster } from '../../../model/cluster/cluster-of.js'
import { badRequest, wrongState } from '../../../model/errors.js'
import { argv } from '../../../model/text/shell.js'
import type { View } from '../../../store/schema.js'
import type { Callee } from '../../../wire/rpc/client.js'
import { backupCalls } from '../calls.js'
import { listBackupPlans, isRebuilding, rebuildingText } from './plans.js'
import { writeBackupTarget } from './writes.js'

/** Describes the backup key for the rotation's report: why its step is not finished, and what the user must do. */
const findBackupKey: KeyFinder = ({ view, cluster: { backupTarget: target } }) => {
  if (target === undefined) return undefined
  const { last, failure, run, isRequested } = view.backups.get(swarmJobId) ?? {}
  const error = run === undefined && !isRequested ? failure?.error : undefined
  const plans = listBackupPlans(view)
  const pause = isRebuilding(view) ? rebuildingText : undefined
  const unsaved = plans.filter(({ id, kind }) => kind === 'data' && !view.backups.get(id)?.last)
  const saveAgain = {
    text: `Save ${sorted(unsaved.map(({ id }) => id)).join(', ')} with the new key, or wait for the schedule.`,
    command: argv('skep backup now'),
  }
  return {
    step: 'backups',
    names: [target.url],
    waitsFor:
      last === undefined ? [withReason('the swarm needs a backup with the new key', pause ?? error)] : [],
    remedies: [
      {
        text: `Keep the new backup key outside the swarm, with the new URL ${target.url}. A rebuild needs both.`,
      },
      ...(unsaved.length > 0 ? [saveAgain] : []),
      {
        text: `The old key still opens the earlier backups. Delete them when you no longer need them, but keep ${target.url}, which lies among them.`,
      },
    ],
  }
}

/**
 * Returns the backup target with the new key, or undefined if the swarm has none.
 * @throws {SwarmError} InvalidArgument if the key is missing, or not new; FailedPrecondition if a restored swarm has
 * not taken over its target yet.
 */
function rekeyedTarget(view: View, key: string | undefined) {
  const target = requireCluster(view).backupTarget
  if (target === undefined) return undefined
  if (isRebuilding(view)) throw wrongState(rebuildingText)
  if (key === undefined || [target, ...(target.former ?? [])].some((used) => used.key === key))
    throw badRequest('the backups need a key that they have never had: use a new one')
  return withNewKey(target, key)
}

async function createRepository(view: View, key: string | undefined, ownNode: Callee): Promise<void> {
  const target = rekeyedTarget(view, key)
  if (target === undefined) return
  // A container cannot mount a directory that does not exist yet, so restic's container mounts the parent.
  const url = posix.dirname(target.url)
  const directory = posix.basename(target.url)
  const repository = {
    ...repositoryAccess(target, swarmRepository),
    url,
    path: `${directory}/${swarmRepository}`,
  }
  await ownNode.call(backupCalls.open, { repository, swarmId: requireCluster(view).id })
}

export const backupKeyPart: KeyPart = {
  keys: { 'backup key': findBackupKey },
  async prepareKeys(view, { step, backupKey }, ownNode) {
    if (step === 'backups') await createRepository(view, backupKey, ownNode)
  },
  replaceKeys(_env, tx, { step, backupKey }) {
    // The rotation's first step only checks the key, so that a bad key cannot stop the rotation halfway.
    const target = step === 'root' || step === 'backups' ? rekeyedTarget(tx, backupKey) : undefined
    if (target !== undefined && step === 'backups') writeBackupTarget(tx, { target, isEmpty: true })
  },
}
