// Lists every kind of key and credential that the swarm stores, for `skep keys`. After a manager was compromised, `skep
// keys rotate` replaces Skep's own keys in several steps, and this list tells the user what remains to be done.

import { requireCluster } from '../../model/cluster/cluster-of.js'
import {
  hasReached,
  keyKinds,
  rotationSteps,
  type KeyKind,
  type RotationStep,
} from '../../model/cluster/key-rotation.js'
import type { View } from '../../store/schema.js'
import type { KeyPart, KeyState } from './key-state.js'
import * as own from './own-keys.js'
import * as given from './user-keys.js'

const coreFinders: KeyPart['keys'] = {
  'root CA': own.rootCa,
  'join tokens': own.joinTokens,
  'WireGuard keys': own.wireGuardKeys,
  'unlock key': own.unlockKey,
  "users' CA": own.usersCa,
  'data keys': own.dataKeys,
  'backup credentials': given.bucketCredentials,
  secrets: given.secrets,
  'own certificates': given.ownCertificates,
  'storage secrets': given.storageSecrets,
  'registry logins': given.registryLogins,
  webhook: given.webhook,
  configs: given.configs,
  'variables and options': given.specValues,
}

export interface KeySource {
  readonly view: View
  readonly parts: readonly KeyPart[]
}

export type StoredKey = Required<Omit<KeyState, 'step'>> & Pick<KeyState, 'step'> & { readonly kind: KeyKind }

/**
 * Lists the keys that this swarm has, with the progress of their rotation.
 * @param nowMs Unix ms.
 */
export function listStoredKeys({ view, parts }: KeySource, nowMs: number): readonly StoredKey[] {
  const finders = { ...coreFinders }
  for (const { keys } of parts) Object.assign(finders, keys)
  const cluster = requireCluster(view)
  const reached = (step: RotationStep) => hasReached(cluster.keyRotation, step)

  const storedKeys: StoredKey[] = []
  for (const kind of keyKinds) {
    const state = finders[kind]?.({ view, cluster, nowMs })
    if (state === undefined) continue
    const { step, names = [], waitsFor = [], refusals = [], remedies = [] } = state
    const hasBegun = step === undefined || reached(step)
    storedKeys.push({
      kind,
      names,
      ...(step && { step }),
      waitsFor: hasBegun && !reached('finish') ? waitsFor : [],
      refusals,
      remedies: hasBegun ? remedies : [],
    })
  }
  return storedKeys
}

/**
 * Returns the next step of the running rotation, and what it waits for. Undefined if none is running. The step `swarm`
 * waits until no node trusts the old root CA, because an attacker with that root could pose as a manager and read the
 * new keys.
 */
export function planNextStep(view: View, keys: readonly StoredKey[]) {
  const last = requireCluster(view).keyRotation?.step
  const step = last && rotationSteps[rotationSteps.indexOf(last) + 1]
  if (step === undefined) return undefined
  const awaited = keys.filter((key) => step === 'finish' || (step === 'swarm' && key.step === 'root'))
  return {
    step,
    waitsFor: awaited.flatMap(({ kind, waitsFor }) => waitsFor.map((text) => `${kind}: ${text}`)),
  }
}
