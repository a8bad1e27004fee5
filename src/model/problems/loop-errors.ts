import type { FailureSink, KeyFailure } from '../../env/error-boundary.js'
import type { Logger } from '../../env/log.js'
import { errorText } from '../errors.js'
import { printable } from '../text/printable.js'

/** Reports that a control loop keeps throwing an error for one object. That indicates a bug in Skep. */
export interface LoopError {
  /** Such as `scheduler`. */
  readonly loop: string
  /** The object's ID. Errors of a service's slots, tasks and data are reported under the service's ID. */
  readonly key: string
  readonly error: string
}

/** Limits what the leader and each node report. */
export const loopErrorLimits = { count: 50, textLength: 200 } as const

/** The current failures of one loop for one object. */
interface Group extends LoopError {
  readonly failures: Set<KeyFailure>
  /** False after a single error, which a race may explain. */
  isLasting: boolean
}

/**
 * Collects the failures of the leader's control loops, or of a node's. It logs and lists only one error for each loop
 * and object.
 */
export class LoopErrors {
  readonly #log: Logger
  readonly #ownerOf: (key: string) => string
  readonly #onChange: () => void
  readonly #groups = new Map<string, Group>()
  readonly #groupOf = new Map<KeyFailure, Group>()

  /**
   * @param ownerOf maps the key of a loop's work item, such as a task's ID, to the `LoopError.key` to report it under.
   * @param onChange called when `list` may have changed.
   */
  constructor(log: Logger, ownerOf: (key: string) => string, onChange: () => void) {
    this.#log = log
    this.#ownerOf = ownerOf
    this.#onChange = onChange
  }

  /** The oldest errors that have persisted after a retry. Undefined if there are none. */
  get list(): readonly LoopError[] | undefined {
    const cut = (text: string) => printable(text.slice(0, loopErrorLimits.textLength), ' ')
    const lasting = [...this.#groups.values()].filter(({ isLasting }) => isLasting)
    if (lasting.length === 0) return undefined
    return lasting
      .slice(0, loopErrorLimits.count)
      .map(({ loop, key, error }) => ({ loop, key: cut(key), error: cut(error) }))
  }

  createSink(loop: string): FailureSink {
    return { add: (failure) => this.#add(loop, failure), delete: (failure) => this.#delete(failure) }
  }

  /** Ends the backoff of an object in all loops. */
  reset(key: string): void {
    const own = [...this.#groups.values()].filter((group) => group.key === key)
    for (const failure of own.flatMap(({ failures }) => [...failures])) failure.reset?.()
  }

  #add(loop: string, failure: KeyFailure): void {
    const group = this.#groupOf.get(failure) ?? this.#getGroup(loop, failure)
    group.failures.add(failure)
    this.#groupOf.set(failure, group)
    if (group.isLasting || failure.count === 1) return
    group.isLasting = true
    this.#onChange()
  }

  #getGroup(loop: string, { key: own, error: err }: KeyFailure): Group {
    const key = this.#ownerOf(own)
    const known = this.#groups.get(`${loop}/${key}`)
    if (known !== undefined) return known
    this.#log.error({ loop, key, err }, 'a loop failed for one object; retrying it later')
    const group: Group = { loop, key, error: errorText(err), failures: new Set(), isLasting: false }
    this.#groups.set(`${loop}/${key}`, group)
    return group
  }

  #delete(failure: KeyFailure): void {
    const group = this.#groupOf.get(failure)
    this.#groupOf.delete(failure)
    group?.failures.delete(failure)
    if (group?.failures.size !== 0) return
    this.#groups.delete(`${group.loop}/${group.key}`)
    if (group.isLasting) this.#onChange()
  }
}
