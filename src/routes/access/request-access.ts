import type { Restriction } from '../../manager/access/index.js'
import type { Control } from '../../manager/control/interface.js'
import type { ApiCaller } from '../../model/access.js'
import type { View } from '../../store/store.js'
import type { ManagerBackend, ManagerReader, SwarmBackend } from '../backend.js'

/** A manager as one caller may use it. For a viewer or deployer, `view` lacks the other stacks. */
export interface CallerManager extends ManagerReader, Pick<ManagerBackend, 'images' | 'logs'> {
  /** Writes as the caller, with its checks and audit records. */
  readonly control: Control
  /** The whole store, for the scheduler. Whatever a user learns from it must pass `withoutOthers`. */
  readonly wholeView: View
}

/** The caller of one request, and its way to the swarm. */
export class RequestAccess {
  readonly caller: ApiCaller
  /** Undefined for an administrator. */
  readonly restriction: Restriction | undefined
  /** Whether the route has taken `control`, which then makes the audit record. */
  usesControl = false
  readonly #swarm: SwarmBackend
  #current: ManagerBackend | undefined

  /** @param current the manager, if the entrance has just waited for it to catch up. */
  constructor(swarm: SwarmBackend, caller: ApiCaller, current?: ManagerBackend) {
    this.#swarm = swarm
    this.caller = caller
    this.#current = current
    this.restriction = current?.access.restrictionOf(caller)
  }

  /** See `SwarmBackend.manager`. */
  async manager(): Promise<CallerManager> {
    const current = this.#current
    this.#current = undefined
    return this.#forCaller(current ?? (await this.#swarm.manager()))
  }

  /** See `SwarmBackend.localManager`. */
  localManager(): CallerManager | undefined {
    const manager = this.#swarm.localManager()
    return manager && this.#forCaller(manager)
  }

  /** @throws {SwarmError} PermissionDenied unless the caller deploys the stack. The refusal of `action` gets a record. */
  async mustDeploy(stack: string, action: string): Promise<void> {
    try {
      this.restriction?.mustDeploy(stack)
    } catch (error) {
      await this.#swarm.localManager()?.access.noteRefusal(this.caller, { action }, error)
      throw error
    }
  }

  /**
   * Returns plain JSON from `wholeView` without the names and IDs that this caller may not see.
   * @param sent what `value` may quote from the caller. Its words stay, because replacing one would confirm a guess.
   */
  withoutOthers<T>(value: T, sent: unknown): T {
    const hide = this.restriction?.hideOthers(sent)
    if (hide === undefined) return value
    const text = JSON.stringify(value, (_key, part: unknown) =>
      typeof part === 'string' ? hide(part) : part,
    )
    return JSON.parse(text) as T
  }

  #forCaller(manager: ManagerBackend): CallerManager {
    const takeControl = () => {
      this.usesControl = true
      return manager.access.controlAs(this.caller)
    }
    return {
      view: this.restriction?.view ?? manager.view,
      wholeView: manager.view,
      clock: manager.clock,
      changes: manager.changes,
      images: manager.images,
      managerStatus: (node) => manager.managerStatus(node),
      logs: (...args) => manager.logs(...args),
      get control() {
        return takeControl()
      },
    }
  }
}
