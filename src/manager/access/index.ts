import type { Env } from '../../env/env.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { memoize } from '../../env/memoize.js'
import { parseRefusal, type ApiCaller } from '../../model/access.js'
import { errorText, hasCode, SwarmError } from '../../model/errors.js'
import type { Task, User } from '../../model/objects.js'
import { printable, type AuditEntry } from '../../store/audit.js'
import type { View } from '../../store/store.js'
import type { Control, StackPlan } from '../control/interface.js'
import type { SwarmEvent } from '../events/event.js'
import { controlOf, writeOf } from '../forwarding-control.js'
import { mustAllowExec, mustDeploy, userOf } from './admission.js'
import { describeWrite } from './describe.js'
import { confineRequest } from './requests.js'
import { hideOthers, restrictedView, seesName, showEvent } from './restricted-view.js'

export { guardedControl } from './guard.js'

/** The rights of a viewer or deployer. */
export interface Restriction {
  readonly user: User
  /** The store without other stacks. */
  readonly view: View
  readonly seesLocalVolume: (name: string) => boolean
  /** Returns undefined to hide the event. */
  readonly showEvent: (event: SwarmEvent) => SwarmEvent | undefined
  /** Replaces the names and IDs of other stacks' objects in a text, except those in the user's JSON `sent`. */
  readonly hideOthers: (sent: unknown) => (text: string) => string
  /** @throws {SwarmError} PermissionDenied. */
  readonly mustDeploy: (stack: string) => void
  /** @throws {SwarmError} PermissionDenied. */
  readonly mustAllowExec: (task: Task) => void
}

/** A manager's access control for the callers of its API. See DESIGN.md. */
export class AccessControl {
  readonly #env: Env
  readonly #view: View
  readonly #controlOf: (caller: ApiCaller) => Control
  /** A user's refusals are recorded one at a time, so that a flood crowds out neither writes nor other users. */
  readonly #refusalsOf = memoize((_user: string) => new SerialQueue())

  /** @param controlAs returns a `Control` that sends a caller's writes to the leader's `guardedControl`. */
  constructor(env: Env, view: View, controlAs: (caller: ApiCaller) => Control) {
    this.#env = env
    this.#view = view
    this.#controlOf = memoize(controlAs)
  }

  /**
   * Returns the limits of a caller, or undefined for an administrator.
   * @throws {SwarmError} Unauthenticated if the user was removed, or has expired.
   */
  restrictionOf(caller: ApiCaller): Restriction | undefined {
    const user = userOf(this.#view, caller, this.#env.nowMs())
    return user === undefined || user.role === 'admin' ? undefined : restrictionOf(user, this.#view)
  }

  /** Returns the write API of a caller. It records the writes that are refused. */
  readonly controlAs = memoize((caller: ApiCaller): Control =>
    controlOf(async (name, args) => {
      const write = writeOf(this.#controlOf(caller), name)
      const restriction = this.restrictionOf(caller)
      if (restriction === undefined) return write(args)
      const { user, view } = restriction
      try {
        const result = await write(confineRequest(user, view, name, args))
        return name === 'deployStack' ? withNotes(result as StackPlan, restriction.hideOthers(args)) : result
      } catch (error) {
        if (!(error instanceof SwarmError)) throw error
        const shown = new SwarmError(error.code, restriction.hideOthers(args)(error.message), {
          cause: error,
        })
        await this.noteRefusal(caller, describeWrite(view, name, args), shown)
        throw shown
      }
    }),
  )

  /** Records a request that is not a write of `Control`, such as an exec. */
  note(caller: ApiCaller, entry: AuditEntry): Promise<void> {
    return this.#controlOf(caller).noteRequest(entry)
  }

  /** Records `error` if it refuses the caller. Never rejects. */
  async noteRefusal(caller: ApiCaller, attempt: Omit<AuditEntry, 'result'>, error: unknown): Promise<void> {
    const isUnknown = hasCode(error, 'Unauthenticated')
    if (!isUnknown && !hasCode(error, 'PermissionDenied')) return
    // The text of an error may quote the request, so the record has only the field.
    const reason = isUnknown ? 'invalid credential' : (parseRefusal(errorText(error))?.field ?? 'role')
    // The attempt may name any stack. Its record belongs to the user's own, because their users can read it.
    const { stacks = [] } = this.#view.users.get(caller.name) ?? {}
    const stack = stacks.find((own) => own === attempt.stack || stacks.length === 1)
    const entry = {
      // A replaced credential shares its successor's log, which it must not fill with different records.
      action: isUnknown ? 'any request' : printable(attempt.action),
      ...(stack !== undefined && { stack }),
      result: printable(`refused: ${reason}`),
    }
    await this.#refusalsOf(caller.name)
      .run(() => this.note(caller, entry))
      .catch((failure: unknown) =>
        this.#env.log.warn({ ...caller, ...entry, err: failure }, 'audit: cannot store a record'),
      )
  }
}

const restrictionOf = memoize((user: User, whole: View): Restriction => {
  const view = restrictedView(user, whole)
  return {
    user,
    view,
    seesLocalVolume: (name) => seesName(whole, user, 'volume', name),
    showEvent: (event) => showEvent(whole, user, event),
    hideOthers: (sent) => hideOthers(whole, view, sent),
    mustDeploy: (stack) => void mustDeploy(user, 'stack', stack, stack),
    mustAllowExec: (task) => mustAllowExec(user, whole, task),
  }
})

function withNotes({ basis, changes }: StackPlan, hide: (text: string) => string): StackPlan {
  return {
    basis,
    changes: changes.map((change) =>
      change.note === undefined ? change : { ...change, note: hide(change.note) },
    ),
  }
}
