// The store's side of `skep keys rotate`, which replaces all of the swarm's keys, for example after a manager was
// compromised. The rotation has several steps, which the client and the leader commit one by one. See ../keys/DESIGN.md.

import {
  createJoinToken,
  createRootCa,
  createSigner,
  createUnlockKey,
  crossSign,
  parseCertificate,
} from '../../ca/index.js'
import type { Env } from '../../env/env.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import { wrongState } from '../../model/errors.js'
import { hasReached, type RotationStep } from '../../model/cluster/key-rotation.js'
import type { RootCa } from '../../model/objects.js'
import { argv } from '../../model/text/shell.js'
import type { Tx } from '../../store/store.js'
import { listStoredKeys, planNextStep, type KeySource } from '../keys/inventory.js'
import { findRootObstacle, listNodesWithState } from '../keys/own-keys.js'
import { nodeArgument } from '../policy/node-argument.js'
import type { ControlContext } from './context.js'
import type { WriteArgs } from './interface.js'
import { ensureAccessCa } from './users.js'
import { errorWithRemedies, otherStep } from '../../model/problems/remedies.js'

/** Implements `Control.rotateKeys`. */
export function rotateKeys(
  tx: Tx,
  request: WriteArgs<'rotateKeys'>,
  { env, parts }: Pick<ControlContext, 'env' | 'parts'>,
): void {
  const { step } = request
  if (step !== 'root' && !isDue({ view: tx, parts }, step, tx.nowMs)) return
  for (const part of parts) part.replaceKeys?.(env, tx, request)
  if (step === 'root') return startRotation(env, tx)
  const { id, keyRotation: rotation } = requireCluster(tx)
  if (rotation === undefined) return
  if (step === 'swarm') replaceSwarmKeys(env, tx)
  const { obstacle: _overcome, ...progress } = rotation
  tx.update('clusters', id, {
    keyRotation: { ...progress, step, ...(step === 'swarm' && { usersEndedAtMs: tx.nowMs }) },
  })
}

/**
 * Whether a step of the rotation can run now. False if it is already done.
 * @throws {SwarmError} FailedPrecondition if it is too early for the step.
 */
export function isDue(source: KeySource, step: RotationStep, nowMs: number): boolean {
  const { view } = source
  if (hasReached(requireCluster(view).keyRotation, step)) return false
  const next = planNextStep(view, listStoredKeys(source, nowMs))
  if (next?.step !== step) throw wrongState(`the step ${next?.step ?? 'root'} must come before ${step}`)
  if (next.waitsFor.length > 0) throw wrongState(`the step ${step} waits for ${next.waitsFor.join('; ')}`)
  return true
}

function startRotation(env: Env, tx: Tx): void {
  const cluster = requireCluster(tx)
  const { id, rootCa } = cluster
  const absent = listNodesWithState(tx).find(({ status }) => status.state === 'down')
  if (absent !== undefined) {
    const name = nodeArgument(tx, absent)
    throw errorWithRemedies(
      'FailedPrecondition',
    )`manager ${name} is down, and would get the new keys when it returns: start it, or ${otherStep('demote it', argv('docker node demote', name))} and ${otherStep('remove it by force', argv('docker node rm --force', name))}`
  }
  // Retire each node's WireGuard key, which makes the node generate a new one.
  for (const node of tx.nodes.list()) {
    const retiredPublicKey = node.dataPath?.publicKey
    if (retiredPublicKey !== undefined) tx.update('nodes', node.id, { retiredPublicKey })
  }
  const keyPem = findRootObstacle(cluster) === undefined ? rootCa.keyPem : undefined
  tx.update('clusters', id, {
    // Replace the join tokens now. They are replaced again when the root CA's rotation ends, but a node that is down
    // can delay that.
    joinTokens: {
      worker: createJoinToken(env, rootCa.certPem),
      manager: createJoinToken(env, rootCa.certPem),
    },
    ...(keyPem !== undefined && { rootCa: startRootRotation(env, rootCa, keyPem) }),
    keyRotation: {
      startedAtMs: tx.nowMs,
      step: 'root',
      ...(keyPem !== undefined && { oldRootPem: rootCa.certPem }),
    },
  })
}

/** Starts the rotation to a new root CA. Discards an unfinished rotation, because an attacker may have its key too. */
function startRootRotation(env: Env, rootCa: RootCa, keyPem: string): RootCa {
  const next = createRootCa(env)
  const crossSignedPem = crossSign(createSigner(rootCa.certPem, keyPem), parseCertificate(next.certPem))
  return { ...rootCa, rotation: { ...next, crossSignedPem } }
}

function replaceSwarmKeys(env: Env, tx: Tx): void {
  const cluster = requireCluster(tx)
  tx.update('clusters', cluster.id, {
    ...(cluster.unlockKey !== undefined && { unlockKey: createUnlockKey(env).toString('base64') }),
    accessCa: undefined,
  })
  if (cluster.accessCa !== undefined) ensureAccessCa(env, tx)
  // The new CA already refuses the users' old certificates. Mark the users as expired too, because that ends their open
  // streams, and shows in the list of users.
  for (const { id, expiresAtMs } of tx.users.list())
    if (expiresAtMs > tx.nowMs || expiresAtMs === cluster.keyRotation?.usersEndedAtMs)
      tx.update('users', id, { expiresAtMs: tx.nowMs })
}
