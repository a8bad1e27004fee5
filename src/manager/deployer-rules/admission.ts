import { groupBy } from '../../env/group-by.js'
import { memoize } from '../../env/memoize.js'
import { refusalError, type ApiCaller } from '../../model/access/access.js'
import { SwarmError } from '../../model/errors.js'
import type { StackCopyTerms, Task, User } from '../../model/objects.js'
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import { formatTime } from '../../model/text/time.js'
import type { View } from '../../store/store.js'
import {
  prefixField,
  describeGrantRemedy,
  flattenViolations,
  ownName,
  type Rule,
  type StackScope,
  maxViolations,
  type Violation,
} from './rule.js'
import { coversCopy, makesCopiesOf, mustBePreview } from './previews.js'
import { fileRule, networkRule, serviceRule, withoutAutomaticNames } from './spec-rules.js'
import { nameField } from '../../model/stacks/compose-keys.js'

// Decides who a caller is, and whether a deployer may have a given spec. A deployer is a user who may change only its
// own stacks, and must not reach a host or another stack. An administrator can allow exceptions with grants, such as
// `port=443`. All functions here are pure, and those named `must…` throw if the check fails.

interface Specs {
  readonly service: ServiceSpec
  readonly network: NetworkSpec
  readonly secret: SecretSpec
  readonly config: SecretSpec
}
export type SpecKind = keyof Specs

const longestName = 128

const rules: { readonly [K in SpecKind]: Rule<Specs[K]> } = {
  service: serviceRule,
  network: networkRule,
  secret: fileRule,
  config: fileRule,
}

/**
 * Returns the user who has the caller's key. Returns undefined for a caller without a user certificate, who has access
 * to the host itself and so counts as an administrator. The user's `stacks` include the copies of these stacks.
 * @throws {SwarmError} Unauthenticated.
 */
export function findUser(view: View, caller: ApiCaller, nowMs: number): User | undefined {
  const { name, fingerprint, session } = caller
  if (session !== undefined) checkSession(view, caller, nowMs)
  if (fingerprint === undefined) return undefined
  const user = view.users.get(name)
  const fail = (text: string) =>
    new SwarmError('Unauthenticated', `${text}: ask an administrator for a new one from 'skep user add'`)
  if (user?.fingerprint !== fingerprint) throw fail(`this credential of ${name} was removed or replaced`)
  if (nowMs >= user.expiresAtMs)
    throw fail(`the credential of ${name} expired at ${formatTime(user.expiresAtMs)}`)
  return addCopies(view, user)
}

/**
 * Checks the session of a browser. It never has an administrator's rights, whatever the store says about its user.
 * @throws {SwarmError} Unauthenticated.
 */
function checkSession(view: View, { name, fingerprint, session }: ApiCaller, nowMs: number): void {
  const stored = view.logins.get(fingerprint)?.sessions.find(({ hash }) => hash === session)
  if (stored === undefined || nowMs >= stored.expiresAtMs || view.users.get(name)?.role === 'admin')
    throw new SwarmError('Unauthenticated', 'this session has ended: sign in again')
}

/** Adds the copies of a user's stacks to `stacks`. */
export function addCopies(view: View, user: User): User {
  const originals = user.previews === undefined ? user.stacks : [user.previews.original]
  const names = originals
    .flatMap((stack) => view.stackCopies.by('original', stack))
    .filter((copy) => !copy.isDrill && coversCopy(user, copy.id, copy))
    .map(({ id }) => id)
  return names.length === 0 ? user : withCopies(user, ...names)
}

/** Cached, because a user's view of the store is cached by the identity of this object. */
const withCopies = memoize((user: User, ...copies: readonly string[]): User => ({
  ...user,
  stacks: [...new Set([...user.stacks, ...copies])],
}))

/**
 * Returns `stack`.
 * @throws {SwarmError} PermissionDenied unless the user is a deployer of this stack.
 */
export function mustDeploy(user: User, kind: string, name: string, stack: string | undefined): string {
  if (user.role === 'deploy' && stack !== undefined && user.stacks.includes(stack)) return stack
  if (user.previews !== undefined) {
    const text = `it may change only its previews of ${user.previews.original}. Deploy one with --from`
    throw refusalError(user.id, { kind, name, field: `Labels[${stackLabel}]`, text })
  }
  const text =
    user.role === 'deploy'
      ? `it is not part of ${user.stacks.join(' or ')}. Deploy it as part of that stack, or give it this label`
      : `the role ${user.role} changes nothing`
  throw refusalError(user.id, { kind, name, field: `Labels[${stackLabel}]`, text })
}

/** @throws {SwarmError} PermissionDenied unless the user may upload images for the stack, or for its copies. */
export function mustUpload(user: User, stack: string): void {
  if (!makesCopiesOf(user, stack)) mustDeploy(user, 'stack', stack, stack)
}

/** @throws {SwarmError} PermissionDenied unless the user may make this copy. The leader checks that its name is free. */
export function mustCopy(user: User, name: string, terms: StackCopyTerms): void {
  if (user.previews === undefined) mustDeploy(user, 'stack', terms.original, terms.original)
  else mustBePreview(user, name, terms)
}

/** A violation in one object. */
export interface SpecViolation extends Violation {
  readonly kind: SpecKind
  readonly name: string
}

/**
 * Judges a spec that a deployer wants an object to have.
 * @param scope has the stack of the spec.
 * @param isNew whether the stack has no object with this name yet.
 */
export function findViolations<K extends SpecKind>(
  scope: StackScope,
  kind: K,
  spec: Specs[K],
  isNew: boolean,
): readonly SpecViolation[] {
  const { Name: name = '' } = spec
  // A new name must start with the stack's, or it could shadow another object's name or short ID.
  const badName = isNew ? prefixField('.Name', ownName(name, scope)) : undefined
  const violation = badName ?? rules[kind](spec, scope)
  // Shorten the name, because each violation repeats it, and nothing has validated it yet.
  return flattenViolations(violation).map((entry) => ({
    ...entry,
    kind,
    name: name.slice(0, longestName),
    field: entry.field.slice(1),
  }))
}

/** Names the object and the field of a violation for people, such as `service shop_db: volumes`. */
export function locateViolation({ kind, name, field }: SpecViolation): string {
  return `${kind} ${name}: ${kind === 'service' ? nameField(field) : field}`
}

export function listGrants(violations: readonly Violation[]): readonly string[] {
  return [...new Set(violations.flatMap(({ grant }) => grant ?? []))]
}

/** @throws {SwarmError} PermissionDenied, with a line for each violation, and one command for all grants. */
export function mustHaveNoViolation(user: User, stack: string, violations: readonly SpecViolation[]): void {
  const alike = groupBy(violations, ({ kind, name, field, grant }) => `${kind} ${name} ${grant ?? field}`)
  const shown = [...alike.values()].flatMap((group) => group.slice(0, 1)).slice(0, maxViolations)
  const [first, ...further] = shown
  if (first === undefined) return
  const grants = further.length === 0 ? [] : listGrants(shown)
  const formatViolation = ({ reason, remedy, grant = '' }: Violation) =>
    grants.includes(grant) ? reason : `${reason}. ${remedy}`
  const lines = [formatViolation(first)]
  for (const violation of further) lines.push(`${locateViolation(violation)}: ${formatViolation(violation)}`)
  if (grants.length > 0) lines.push(describeGrantRemedy(stack, grants))
  throw refusalError(user.id, { ...first, text: lines.join('\n') })
}

/** @throws {SwarmError} PermissionDenied if `findViolations` finds any. */
export function mustAllowSpec<K extends SpecKind>(
  user: User,
  scope: StackScope,
  kind: K,
  spec: Specs[K],
  isNew: boolean,
): void {
  mustHaveNoViolation(user, scope.stack, findViolations(scope, kind, spec, isNew))
}

/**
 * Checks a spec that a service has or had. Ignores the DNS names that clients add automatically (see
 * `withoutAutomaticNames`).
 */
export function findStoredViolations(ofStack: StackScope, spec: ServiceSpec): readonly SpecViolation[] {
  const scope = { ...ofStack, isStored: true } as const
  return findViolations(scope, 'service', withoutAutomaticNames(spec, scope), false)
}

/**
 * Checks that a deployer could have written a service's current or former spec. If an administrator has added more,
 * such as a bind mount, the deployer would gain that through a new image, a rollback or a command in the container.
 * @returns the stack.
 * @throws {SwarmError} PermissionDenied.
 */
export function mustOwnService(user: User, view: View, spec: ServiceSpec): string {
  const { Name: name = '' } = spec
  const stack = mustDeploy(user, 'service', name, getStackName({ spec }))
  const violations = findStoredViolations({ view, stack }, spec)
  const [first] = violations
  if (first === undefined) return stack
  const reasons = [...new Set(violations.map(({ reason }) => reason))].join('; ')
  const remedy = violations.every(({ grant }) => grant)
    ? `. ${describeGrantRemedy(stack, listGrants(violations))}`
    : ''
  const text = `an administrator has set this (${reasons}), so only an administrator can change the service, or run commands in it${remedy}`
  throw refusalError(user.id, { ...first, text })
}

/**
 * Judges a task's spec. Only its node knows its volumes: see `routes/remote/exec-volumes.ts`.
 * @throws {SwarmError} PermissionDenied unless the user may run commands in the task's container.
 */
export function mustAllowExec(user: User, view: View, task: Task): void {
  const spec = toServiceSpec(task)
  const stack = mustOwnService(user, view, spec)
  // Check again, with the automatic DNS names included, because a running container still has them in a shared network.
  mustAllowSpec(user, { view, stack, isStored: true }, 'service', spec, false)
  const service = view.services.get(task.serviceId)
  if (service !== undefined) mustOwnService(user, view, service.spec)
  // A sidecar reaches whatever its network owner does, such as the host's network.
  const networkOwner = view.tasks.get(task.assignment?.networkOwnerId)
  if (networkOwner !== undefined) mustOwnService(user, view, toServiceSpec(networkOwner))
}

function toServiceSpec({ serviceAnnotations: { name, labels }, spec }: Task): ServiceSpec {
  return { Name: name, Labels: labels, TaskTemplate: spec }
}
