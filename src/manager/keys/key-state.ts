import type { Env } from '../../env/env.js'
import type { KeyKind, RotationStep } from '../../model/cluster/key-rotation.js'
import type { Cluster } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import type { Tx } from '../../store/transaction.js'
import type { Callee } from '../../wire/rpc/client.js'
import type { Remedy } from '../problems/problem.js'

export interface KeyFacts {
  readonly view: View
  readonly cluster: Cluster
  /** Unix ms. */
  readonly nowMs: number
}

/** The keys of one kind that a swarm has. No field contains a secret. */
export interface KeyState {
  /** The objects that have such a key. */
  readonly names?: readonly string[]
  /** The step that replaces them. Absent if only the user can. */
  readonly step?: RotationStep
  /** The work that the swarm must still do, once that step is committed. */
  readonly waitsFor?: readonly string[]
  /** Errors from certificate authorities, each with a remedy. The old keys may then still work. */
  readonly refusals?: readonly string[]
  /** The actions that the user must take, after `step` or instead of it. */
  readonly remedies?: readonly Remedy[]
}

/** Describes one kind of key. Returns undefined if the swarm has none. */
export type KeyFinder = (facts: KeyFacts) => KeyState | undefined

export const sorted = (names: readonly string[]): readonly string[] => [...new Set(names)].sort()

/** One step of a rotation, as the user sends it. */
export interface RotationRequest {
  readonly step: RotationStep
  readonly backupKey?: string | undefined
}

/** What a feature adds to `skep keys`. The core calls each method for every step that is due. */
export interface KeyPart {
  readonly keys?: Readonly<Partial<Record<KeyKind, KeyFinder>>>
  /** Does the work that must come before the step's write. @param ownNode the node of the manager that the user talks to. */
  prepareKeys?(view: View, request: RotationRequest, ownNode: Callee): Promise<void>
  /** Writes the new keys in the step's transaction, or throws to refuse the step. */
  replaceKeys?(env: Env, tx: Tx, request: RotationRequest): void
}

export const withReason = (text: string, reason: string | undefined) =>
  reason === undefined ? text : `${text}: ${reason}`
