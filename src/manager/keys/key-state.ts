// The types with which the core and optional features describe their keys to `skep keys` (see `inventory.ts`).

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
  /** The names of the objects that have such a key, such as secrets or nodes. */
  readonly names?: readonly string[]
  /** The step of `skep keys rotate` that replaces these keys. Absent if only the user can replace them. */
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

/**
 * The hooks by which an optional feature takes part in `skep keys`. Each method is called for every step of a rotation.
 */
export interface KeyPart {
  readonly keys?: Readonly<Partial<Record<KeyKind, KeyFinder>>>
  /**
   * Does the work that must come before the step's write.
   * @param ownNode the node of the manager that the user talks to.
   */
  prepareKeys?(view: View, request: RotationRequest, ownNode: Callee): Promise<void>
  /** Writes the new keys in the step's transaction, or throws to refuse the step. */
  replaceKeys?(env: Env, tx: Tx, request: RotationRequest): void
}

export const withReason = (text: string, reason: string | undefined) =>
  reason === undefined ? text : `${text}: ${reason}`
