import { ignoring } from '../../env/expected-errors.js'
import type { Restriction } from '../../manager/access/index.js'
import type { Control } from '../../manager/control/interface.js'
import { buildControl, getWrite } from '../../manager/forwarding-control.js'
import type { ApiCaller } from '../../model/access/access.js'
import { fullVisibility, type Visibility } from '../../model/access/visibility.js'
import { SwarmError } from '../../model/errors.js'
import type { AuditRecord } from '../../model/objects.js'
import type { RequestKey } from '../../model/access/request-key.js'
import type { AuditAttempt } from '../../store/audit.js'
import type { View } from '../../store/store.js'
import { megabytes, type Callee } from '../../wire/rpc/index.js'
import type { ManagerBackend, ManagerReader, SwarmBackend } from '../backend.js'
import { createTaskRefusal, type Discovered } from './task-requests.js'
import type { ApiRole } from '../schema/operation.js'

/** A manager as one caller may use it. For a viewer or deployer, `view` lacks the other stacks. */
export interface CallerManager extends ManagerReader, Pick<ManagerBackend, 'logs'> {
  /** Writes as the caller, with its checks and audit records. */
  readonly control: Control
  /**
   * The whole store, including other stacks, for work such as explaining the scheduler's decisions. A message built
   * from it may name only the stacks that `RequestAccess.visibility` includes.
   */
  readonly wholeView: View
}

/**
 * Limits the request body of a viewer or deployer, so that decoding it cannot block a manager. See `JsonValueCounter`.
 */
export const userBodyBound = { bytes: 4 * megabytes, values: 15_000 } as const

type Managers = Pick<SwarmBackend, 'manager' | 'localManager' | 'getCallee'>
const noManagers: Managers = {
  manager: () => Promise.reject(createTaskRefusal()),
  localManager: () => undefined,
  getCallee() {
    throw createTaskRefusal()
  },
}

/** Identifies the caller of one request, and gives the route access to the swarm with that caller's rights. */
export class RequestAccess {
  readonly caller: ApiCaller
  /** The limits of a user with the role `view` or `deploy` (a viewer or deployer). Undefined for an administrator. */
  readonly restriction: Restriction | undefined
  /** Describes the request in its audit record, if the route knows more than the URL shows. */
  attempt: AuditAttempt | undefined
  /** Whether `control` or `check` has taken care of the audit record. */
  isRecorded = false
  /** Whether a write of this request has been committed. */
  hasWritten = false
  /** The request's `Idempotency-Key`, which `control` stores with the write. */
  key: RequestKey | undefined
  /** The audit record of the first request with that key, if this one is a repeat. */
  earlier: AuditRecord | undefined
  readonly #swarm: Managers
  #current: ManagerBackend | undefined
  #discovered: Discovered | undefined

  /** @param current the manager, if `AccessCheck` has just waited for it to catch up. */
  constructor(swarm: Managers, caller: ApiCaller, current?: ManagerBackend) {
    this.#swarm = swarm
    this.caller = caller
    this.#current = current
    this.restriction = current?.access.getRestriction(caller)
  }

  /**
   * Creates the access of a task that uses the discovery socket, the read-only API for `skep.api=discover`. It never
   * reaches a manager, even on a manager's host.
   */
  static ofTask(taskId: string, discovered: Discovered | undefined): RequestAccess {
    const access = new RequestAccess(noManagers, { name: taskId, from: 'discovery socket' })
    access.#discovered = discovered
    return access
  }

  get role(): ApiRole {
    if (this.#swarm === noManagers) return 'discover'
    return this.restriction?.user.role ?? 'admin'
  }

  /** Undefined for an administrator. */
  get bodyBound(): typeof userBodyBound | undefined {
    return this.restriction && userBodyBound
  }

  get visibility(): Visibility {
    return this.restriction?.visibility ?? fullVisibility
  }

  /** Like `manager`, for the routes that tasks may call too. A task gets the node's copy of the redacted objects. */
  async read(): Promise<
    Pick<ManagerReader, 'view' | 'managerStatus'> & Partial<Pick<ManagerReader, 'clock'>>
  > {
    if (this.#discovered === undefined) return this.manager()
    const { view, managers } = this.#discovered
    return { view, managerStatus: ({ id }) => managers.find(({ nodeId }) => nodeId === id) }
  }

  /** See `SwarmBackend.manager`. */
  async manager(): Promise<CallerManager> {
    const current = this.#current
    this.#current = undefined
    return this.#forCaller(current ?? (await this.#swarm.manager()))
  }

  /** See `SwarmBackend.getCallee`. */
  getCallee(nodeId: string): Callee {
    return this.#swarm.getCallee(nodeId)
  }

  /** See `SwarmBackend.localManager`. */
  localManager(): CallerManager | undefined {
    const manager = this.#swarm.localManager()
    return manager && this.#forCaller(manager)
  }

  /** Returns the result of `mustAllow`. If that throws, writes an audit record of the refused `attempt` first. */
  async check<T>(mustAllow: () => T | Promise<T>): Promise<T> {
    try {
      return await mustAllow()
    } catch (error) {
      this.isRecorded = this.attempt !== undefined
      if (this.attempt) await this.#swarm.localManager()?.access.noteFailure(this.caller, this.attempt, error)
      throw error
    }
  }

  #forCaller(manager: ManagerBackend): CallerManager {
    const write = async (name: keyof Control, args: unknown) => {
      this.isRecorded = true
      const keyed = this.key ? Object.assign({ request: this.key }, args) : args
      const result = await getWrite(manager.access.controlAs(this.caller), name)(keyed)
      const isDryRun = (args as { readonly dryRun?: boolean } | undefined)?.dryRun === true
      if (!isDryRun) this.hasWritten = true
      return result
    }
    return {
      view: this.restriction?.view ?? manager.view,
      wholeView: manager.view,
      clock: manager.clock,
      changes: manager.changes,
      parts: manager.parts,
      managerStatus: (node) => manager.managerStatus(node),
      logs: (selector, options, signal) =>
        manager.logs(selector, options, signal, this.restriction !== undefined),
      get control() {
        return buildControl(write)
      },
    }
  }
}

/**
 * Returns the cluster's state, or undefined if this node cannot read it (on a worker, for example). The network and
 * volume routes use it, because they must still serve the engine's own objects in that case.
 */
export async function readViewIfManager(access: RequestAccess): Promise<View | undefined> {
  const reader = await access.read().catch(ignoring(SwarmError))
  return reader?.view
}
