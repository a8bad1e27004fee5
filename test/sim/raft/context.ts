import type { MemberId } from '../../../src/raft/index.js'
import type { SimulatedBucket } from './bucket.js'
import type { SimulatedMember } from './member.js'
import type { SimulatedNetwork } from './network.js'
import type { Dice } from '../../lib/fakes/dice.js'
import type { SimulationOptions, World } from './options.js'
import type { Oracle } from './oracle.js'
import type { SimulatedClock } from './simulated-clock.js'

/** The state that the parts of a simulated cluster share. */
export interface SimulationContext {
  readonly options: SimulationOptions
  readonly world: World
  readonly chance: Dice
  readonly clock: SimulatedClock
  readonly oracle: Oracle
  readonly network: SimulatedNetwork
  readonly bucket: SimulatedBucket | undefined
  readonly members: ReadonlyMap<MemberId, SimulatedMember>
  /** The unacknowledged proposals, each with the process that proposed it. */
  readonly proposals: Map<Uint8Array, { readonly by: string }>
  readonly deferred: (() => void)[]
  /** False once the fault phase has ended and the cluster must recover. */
  readonly hasFaults: boolean
  /** Reports that the current event settles promises, so microtasks must run before time advances. */
  settling(): void
  /** Ends the run with this error. */
  fail(error: unknown): void
  /** Runs a check, and ends the run if it throws. */
  watch(check: () => void): void
  trace(...values: readonly (string | number)[]): void
}
