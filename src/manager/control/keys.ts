import {
  createJoinToken,
  createRootCa,
  createSigner,
  createUnlockKey,
  crossSign,
  generateKey,
  parseCertificate,
  privateKeyPem,
} from '../../ca/index.js'
import type { Env } from '../../env/env.js'
import { withNewKey } from '../../model/backups.js'
import { existingCluster } from '../../model/cluster-of.js'
import { badRequest, wrongState } from '../../model/errors.js'
import { hasReached, type RotationStep } from '../../model/key-rotation.js'
import type { Cluster, RootCa } from '../../model/objects.js'
import { argv, inline } from '../../model/shell.js'
import type { Patch } from '../../store/action.js'
import type { Tx, View } from '../../store/store.js'
import { acmeSettingsOf } from '../../features/https/manager/plan.js'
import { heldKeys, nextStep } from '../keys/inventory.js'
import { rootObstacle, stateHolders } from '../keys/own-keys.js'
import { writeBackupTarget } from '../../features/backups/manager/writes.js'
import { nodeArgument } from '../policy/node-argument.js'
import type { ControlContext } from './context.js'
import type { Control } from './interface.js'
import { accessCaOf } from './users.js'

/** Implements `Control.rotateKeys`. */
export function rotateKeys(
  { env, store }: ControlContext,
  { step, backupKey }: Parameters<Control['rotateKeys']>[0],
): Promise<void> {
  return store.update((tx) => {
    if (step === 'root') return start(env, tx, backupKey)
    const { id, keyRotation: rotation } = existingCluster(tx)
    if (!isDue(tx, step, tx.nowMs) || rotation === undefined) return
    if (step === 'swarm') replaceSwarmKeys(env, tx)
    const target = step === 'backups' ? rekeyedTarget(tx, backupKey) : undefined
    if (target !== undefined) writeBackupTarget(tx, { target, isEmpty: true })
    tx.update('clusters', id, {
      keyRotation: { ...rotation, step, ...(step === 'swarm' && { usersEndedAtMs: tx.nowMs }) },
    })
  })
}

/** @returns false if the step is done already. @throws {SwarmError} FailedPrecondition if it is too early for it. */
export function isDue(view: View, step: RotationStep, nowMs: number): boolean {
  if (hasReached(existingCluster(view).keyRotation, step)) return false
  const next = nextStep(view, heldKeys(view, nowMs))
  if (next?.step !== step) throw wrongState(`the step ${next?.step ?? 'root'} must come before ${step}`)
  if (next.waitsFor.length > 0) throw wrongState(`the step ${step} waits for ${next.waitsFor.join('; ')}`)
  return true
}

/**
 * Returns the backup target with the new key, or undefined if the swarm has none.
 * @throws {SwarmError} InvalidArgument if the key is missing, or not new.
 */
export function rekeyedTarget(view: View, key: string | undefined) {
  const target = existingCluster(view).backupTarget
  if (target === undefined) return undefined
  if (key === undefined || [target, ...(target.former ?? [])].some((used) => used.key === key))
    throw badRequest(
      'the backups need a key that they have never had: name a new file with --backup-key-file',
    )
  return withNewKey(target, key)
}

function start(env: Env, tx: Tx, backupKey: string | undefined): void {
  const cluster = existingCluster(tx)
  const { id, rootCa } = cluster
  rekeyedTarget(tx, backupKey)
  const absent = stateHolders(tx).find(({ status }) => status.state === 'down')
  if (absent !== undefined) {
    const name = nodeArgument(tx, absent)
    throw wrongState(
      `manager ${name} is down, and would get the new keys when it returns: start it, or run ${inline(argv('docker node demote', name))} and ${inline(argv('docker node rm --force', name))}`,
    )
  }
  const keyPem = rootObstacle(cluster) === undefined ? rootCa.keyPem : undefined
  tx.update('clusters', id, {
    // The end of the root's rotation replaces the tokens again, but a node that is down can delay that.
    joinTokens: {
      worker: createJoinToken(env, rootCa.certPem),
      manager: createJoinToken(env, rootCa.certPem),
    },
    ...(keyPem !== undefined && { rootCa: rotatingRoot(env, rootCa, keyPem) }),
    keyRotation: {
      startedAtMs: tx.nowMs,
      step: 'root',
      ...(keyPem !== undefined && { oldRootPem: rootCa.certPem }),
    },
  })
}

/** Drops the target of an earlier rotation, because a thief may have its key too. */
function rotatingRoot(env: Env, rootCa: RootCa, keyPem: string): RootCa {
  const next = createRootCa(env)
  const crossSignedPem = crossSign(createSigner(rootCa.certPem, keyPem), parseCertificate(next.certPem))
  return { ...rootCa, rotation: { ...next, crossSignedPem } }
}

function replaceSwarmKeys(env: Env, tx: Tx): void {
  const cluster = existingCluster(tx)
  tx.update('clusters', cluster.id, {
    ...(cluster.unlockKey !== undefined && { unlockKey: createUnlockKey(env).toString('base64') }),
    ...newAccountKey(env, cluster),
    accessCa: undefined,
  })
  if (cluster.accessCa !== undefined) accessCaOf(env, tx)
  // The new CA refuses their certificates. The expiry also ends their open streams, and shows in the list.
  for (const { id, expiresAtMs } of tx.users.list())
    if (expiresAtMs > tx.nowMs || expiresAtMs === cluster.keyRotation?.usersEndedAtMs)
      tx.update('users', id, { expiresAtMs: tx.nowMs })
}

/** The leader's loops then close the old key's accounts, and replace and revoke its certificates. */
function newAccountKey(env: Env, cluster: Cluster): Patch<Cluster> {
  const { acmeKeyPem: keyPem, acmeAccounts: known = [] } = cluster
  if (keyPem === undefined) return {}
  const { directory } = acmeSettingsOf(cluster)
  const isKnown = known.some((one) => one.keyPem === keyPem && one.directory === directory)
  return {
    acmeKeyPem: privateKeyPem(generateKey(env)),
    acmeAccounts: isKnown ? known : [...known, { directory, keyPem }],
  }
}
