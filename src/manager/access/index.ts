// The entry point of access control, used by the API routes of every manager. An administrator may do everything, a
// viewer may only read, and a deployer may change only its own stacks. Writes and refused requests go into the audit
// log, which is part of the Raft store.

import { Budget } from '../../env/budget.js'
import type { Env } from '../../env/env.js'
import { memoize } from '../../env/memoize.js'
import type { ApiCaller } from '../../model/access/access.js'
import type { Visibility } from '../../model/access/visibility.js'
import { errorText, hasCode } from '../../model/errors.js'
import type { StackCopyTerms, Task, User } from '../../model/objects.js'
import { auditText } from '../../model/access/audit.js'
import { furtherRefusals, type AuditAttempt, type AuditEntry } from '../../store/audit.js'
import type { View } from '../../store/store.js'
import type { Control } from '../control/interface.js'
import type { SwarmEvent } from '../events/event.js'
import { buildControl, getWrite } from '../forwarding-control.js'
import { mustAllowExec, mustCopy, mustDeploy, mustUpload, findUser } from '../deployer-rules/admission.js'
import { describeWrite } from './describe.js'
import { toAuditOutcome } from './outcome.js'
import { confineRequest } from './requests.js'
import { getUserVisibility, restrictedView, seesName, seesEvent, seesVariables } from './restricted-view.js'

export { authorizingControl } from './authorize.js'

/** The rights of a viewer or deployer. */
export interface Restriction {
  readonly user: User
  /** The store, filtered to the objects that this user may see. */
  readonly view: View
  readonly seesLocalVolume: (name: string) => boolean
  readonly seesVariables: (stack: string) => boolean
  readonly seesEvent: (event: SwarmEvent) => boolean
  readonly visibility: Visibility
  /** @throws {SwarmError} PermissionDenied. */
  readonly mustDeploy: (stack: string) => void
  /** @throws {SwarmError} PermissionDenied. */
  readonly mustUpload: (stack: string) => void
  /** @throws {SwarmError} PermissionDenied. */
  readonly mustCopy: (name: string, terms: StackCopyTerms) => void
  /** @throws {SwarmError} PermissionDenied. */
  readonly mustAllowExec: (task: Task) => void
}

/**
 * Limits how often the refused or failed requests of one credential get an audit record, because each record is a Raft
 * write. Requests beyond the limit are only counted, and summed up in one record after `sumUpMs`.
 */
const refusalBudget = { perSecond: 0.1, burst: 50 }
const sumUpMs = 10_000

/** A manager's access control for the callers of its API. See DESIGN.md. */
export class AccessControl {
  readonly #env: Env
  readonly #view: View
  readonly #controlOf: (caller: ApiCaller) => Control
  readonly #refusalsOf = memoize((_credential: string) => ({
    budget: new Budget(this.#env, refusalBudget),
    skipped: 0,
  }))

  /** @param controlAs returns a `Control` that sends a caller's writes to the leader's `authorizingControl`. */
  constructor(env: Env, view: View, controlAs: (caller: ApiCaller) => Control) {
    this.#env = env
    this.#view = view
    this.#controlOf = memoize(controlAs)
  }

  /**
   * Whether the caller is an administrator, according to this manager's copy of the store, which may be stale. A caller
   * without a `fingerprint` has access to the host itself, and always is one. False for a credential that was removed.
   */
  isAdministrator({ name, fingerprint, session }: ApiCaller): boolean {
    if (session !== undefined) return false
    const user = this.#view.users.get(name)
    return fingerprint === undefined || (user?.fingerprint === fingerprint && user.role === 'admin')
  }

  /**
   * Returns the limits of a caller, or undefined for an administrator.
   * @throws {SwarmError} Unauthenticated if the user was removed, or has expired.
   */
  getRestriction(caller: ApiCaller): Restriction | undefined {
    const user = findUser(this.#view, caller, this.#env.nowMs())
    return user === undefined || user.role === 'admin' ? undefined : getRestriction(user, this.#view)
  }

  /**
   * Returns the write API for a caller. The leader audits successful writes, and this wrapper audits the failed ones.
   */
  readonly controlAs = memoize((caller: ApiCaller): Control =>
    buildControl(async (name, args) => {
      const write = getWrite(this.#controlOf(caller), name)
      const restriction = this.getRestriction(caller)
      const view = restriction?.view ?? this.#view
      try {
        return await write(restriction ? confineRequest(restriction.user, this.#view, name, args) : args)
      } catch (error) {
        const note = () => this.noteFailure(caller, describeWrite(view, name, args), error, name)
        if (hasCode(error, 'PermissionDenied')) await note()
        // The write may have failed for lack of a quorum, so the response does not wait for this record.
        else if ((args as { readonly dryRun?: boolean }).dryRun !== true) void note()
        throw error
      }
    }),
  )

  /** Adds an audit record for a request that is not a write of `Control`, such as an exec. */
  note(caller: ApiCaller, entry: AuditEntry): Promise<void> {
    return this.#controlOf(caller).noteRequest(entry)
  }

  /**
   * Like `note`, but rate-limits the records of refusals and failures. If a record cannot be stored, it goes to the
   * daemon's log instead. Never rejects.
   */
  async tryToNote(caller: ApiCaller, entry: AuditEntry): Promise<void> {
    const store = (entry: AuditEntry) =>
      this.note(caller, entry).catch((error: unknown) =>
        this.#env.log.info(
          { user: caller.name, from: caller.from, ...entry, notStored: errorText(error) },
          'audit',
        ),
      )
    if (entry.result === 'ok') return store(entry)
    const refusals = this.#refusalsOf(caller.fingerprint ?? caller.name)
    if (refusals.budget.waitMs === 0) {
      refusals.budget.spend(1)
      return store(entry)
    }
    if (refusals.skipped++ > 0) return
    this.#env.after(sumUpMs, () => {
      void store({ ...entry, ...furtherRefusals, count: refusals.skipped })
      refusals.skipped = 0
    })
  }

  /** Records that an attempt has ended with `error`. Never rejects. */
  noteFailure(
    caller: ApiCaller,
    attempt: AuditAttempt,
    error: unknown,
    write?: keyof Control,
  ): Promise<void> {
    const stack = this.#chooseAuditStack(caller, attempt)
    return this.tryToNote(caller, {
      // A revoked credential has the same user name as its replacement. Its requests all get the same action, so that
      // they cannot flood that user's audit log.
      action: hasCode(error, 'Unauthenticated') ? 'any request' : auditText(attempt.action),
      ...(stack !== undefined && { stack: auditText(stack) }),
      ...toAuditOutcome(this.#view, error, write),
    })
  }

  /**
   * Chooses the stack under which a failed request is recorded. The request may name any stack, and that stack's users
   * would read the record. So a restricted user's failures are recorded only under its own stacks.
   */
  #chooseAuditStack(caller: ApiCaller, attempt: AuditAttempt): string | undefined {
    if (caller.fingerprint === undefined) return attempt.stack
    const user = this.#view.users.get(caller.name)
    if (user === undefined) return undefined
    if (user.role === 'admin') return attempt.stack
    if (user.previews !== undefined) return user.previews.original
    if (user.stacks.length === 1) return user.stacks[0]
    return user.stacks.find((stack) => stack === attempt.stack)
  }
}

const getRestriction = memoize((user: User, whole: View): Restriction => {
  const view = restrictedView(user, whole)
  return {
    user,
    view,
    seesLocalVolume: (name) => seesName(whole, user, 'volume', name),
    seesVariables: (stack) => seesVariables(user, stack),
    seesEvent: (event) => seesEvent(whole, user, event),
    visibility: getUserVisibility(user),
    mustDeploy: (stack) => void mustDeploy(user, 'stack', stack, stack),
    mustUpload: (stack) => mustUpload(user, stack),
    mustCopy: (name, terms) => mustCopy(user, name, terms),
    mustAllowExec: (task) => mustAllowExec(user, whole, task),
  }
})
