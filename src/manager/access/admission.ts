import { confinedLabel, isNamedAfter, refusalError, type ApiCaller } from '../../model/access.js'
import { SwarmError } from '../../model/errors.js'
import type { Task, User } from '../../model/objects.js'
import { argv, inline } from '../../model/shell.js'
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { stackLabel, stackOf } from '../../model/stack.js'
import { formatTime } from '../../model/time.js'
import type { View } from '../../store/store.js'
import { below, ownName, type Rule, type StackScope } from './rule.js'
import { fileRule, networkRule, serviceRule } from './spec-rules.js'

/** Decides who a caller is, and which objects a deployer may have. All functions are pure. */

interface Specs {
  readonly service: ServiceSpec
  readonly network: NetworkSpec
  readonly secret: SecretSpec
  readonly config: SecretSpec
}
export type SpecKind = keyof Specs

const rules: { readonly [K in SpecKind]: Rule<Specs[K]> } = {
  service: serviceRule,
  network: networkRule,
  secret: fileRule,
  config: fileRule,
}

/**
 * Returns the user who has the caller's key. Undefined for the administrators of a host, who need no user.
 * @throws {SwarmError} Unauthenticated.
 */
export function userOf(view: View, { name, fingerprint }: ApiCaller, nowMs: number): User | undefined {
  if (fingerprint === undefined) return undefined
  const user = view.users.get(name)
  const fail = (text: string) =>
    new SwarmError('Unauthenticated', `${text}: ask an administrator for a new one from 'skep user add'`)
  if (user?.fingerprint !== fingerprint) throw fail(`this credential of ${name} was removed or replaced`)
  if (nowMs >= user.expiresAtMs)
    throw fail(`the credential of ${name} expired at ${formatTime(user.expiresAtMs)}`)
  return user
}

/** @throws {SwarmError} PermissionDenied unless the user deploys this stack. */
export function mustDeploy(user: User, kind: string, name: string, stack: string | undefined): string {
  if (user.role === 'deploy' && stack !== undefined && user.stacks.includes(stack)) return stack
  const text =
    user.role === 'deploy'
      ? `it is not part of ${user.stacks.join(' or ')}. Deploy it as part of that stack, or give it this label`
      : `the role ${user.role} changes nothing`
  throw refusalError(user.id, { kind, name, field: `Labels[${stackLabel}]`, text })
}

/**
 * Checks a spec that a deployer wants an object to have.
 * @param scope has the stack of the spec.
 * @param isNew whether the stack has no object with this name yet.
 * @throws {SwarmError} PermissionDenied, with the field, the reason and the way out.
 */
export function mustAllowSpec<K extends SpecKind>(
  user: User,
  scope: StackScope,
  kind: K,
  spec: Specs[K],
  isNew: boolean,
): void {
  const { Name: name = '' } = spec
  // A name without the stack's could take the place of another object's name or short ID.
  const objection = (isNew ? below('.Name', ownName(name, scope)) : undefined) ?? rules[kind](spec, scope)
  if (objection === undefined) return
  const { field, reason, wayOut } = objection
  throw refusalError(user.id, { kind, name, field: field.slice(1), text: `${reason}. ${wayOut}` })
}

/**
 * Checks a spec that a service has or had. If it has more than the deployer could give it, a new image, a rollback or
 * a command in its container would hand that to the deployer.
 * @throws {SwarmError} PermissionDenied.
 */
export function mustOwnService(user: User, view: View, spec: ServiceSpec): void {
  const { Name: name = '' } = spec
  const stack = mustDeploy(user, 'service', name, stackOf({ spec }))
  const objection = serviceRule(spec, { view, stack, isStored: true })
  if (objection === undefined) return
  const text = `an administrator has set this (${objection.reason}), so only an administrator can change the service, or run commands in it`
  throw refusalError(user.id, { kind: 'service', name, field: objection.field.slice(1), text })
}

/** @throws {SwarmError} PermissionDenied unless the user may run commands in the task's container. */
export function mustAllowExec(user: User, view: View, task: Task): void {
  const { name, labels } = task.serviceAnnotations
  mustOwnService(user, view, { Name: name, Labels: labels, TaskTemplate: task.spec })
  const service = view.services.get(task.serviceId)
  if (service !== undefined) mustOwnService(user, view, service.spec)
  const hasVolume = task.spec.ContainerSpec?.Mounts?.some(({ Source = '' }) =>
    user.stacks.some((stack) => isNamedAfter(stack, Source)),
  )
  if (hasVolume !== true || labels[confinedLabel] !== undefined) return
  const text = `an administrator started this task, so no node has checked its volumes. Replace it with ${inline(argv('docker service update --force', name))}`
  throw refusalError(user.id, { kind: 'service', name, field: 'TaskTemplate.ContainerSpec.Mounts', text })
}
