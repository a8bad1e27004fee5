// Checks a transaction on the leader, after the write has run and before it commits. A deployer is a user who may
// change only its own stacks. Anything outside them, such as a published port, needs a grant from an administrator.

import { groupBy } from '../../env/group-by.js'
import { confined, confinedLabel, isNamedAfter, refusalError } from '../../model/access/access.js'
import { SwarmError } from '../../model/errors.js'
import { repositoryOfImage } from '../../model/images/image-reference.js'
import type { Service, User } from '../../model/objects.js'
import { listStoredSpecs, getReleases } from '../../model/services/releases.js'
import { proxyNetwork } from '../../model/services/sites.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { Change, Tx, View } from '../../store/store.js'
import { findOriginService } from '../control/services/create.js'
import { checkNoOverlap, listStacksOfUsers } from '../control/users.js'
import { mustAllowSpec, mustDeploy, mustOwnService, type SpecKind } from '../deployer-rules/admission.js'
import { coversCopy, makesCopiesOf } from '../deployer-rules/previews.js'
import { judgeTasks, tooManyTasks } from '../deployer-rules/task-quota.js'

/** A deployer's transaction. */
export interface UserWrite {
  readonly tx: Tx
  readonly committed: View
  readonly user: User
  /** The registry logins that came with the request. */
  readonly sentLogins: readonly unknown[]
}

/**
 * Checks every object that a deployer's transaction has changed. It looks at the resulting objects instead of the
 * request, so one check covers all API calls, including defaults, resolved IDs and the spec that a rollback restores.
 * @throws {SwarmError} PermissionDenied, which undoes the transaction.
 */
export function checkChanges(write: UserWrite): void {
  const { tx, user, sentLogins } = write
  // A copy, because the loop adds changes.
  const changes = [...tx.changes]
  for (const change of changes) {
    if (!isAllowed(write, change))
      throw new SwarmError('PermissionDenied', `${user.id} may not change ${change.table} outside its stacks`)
    if (change.table !== 'services') continue
    const { before, after } = change
    if (before === undefined || after === undefined) continue
    if (hasLoginOfOthers(before, after, sentLogins))
      tx.update('services', after.id, { registryAuth: undefined })
    // A rollback can restore an administrator's spec, which lacks `confinedLabel`. Add the label, because nodes check a
    // task's volumes and image only if the label is present.
    if (after.spec !== before.spec && after.spec.Labels?.[confinedLabel] === undefined)
      tx.update('services', after.id, { spec: confined(after.spec) })
  }
  for (const stack of user.stacks) checkTaskQuota(write, stack, changes)
}

/** Refuses the transaction if it takes the stack beyond its quota of tasks. */
function checkTaskQuota({ tx, user }: UserWrite, stack: string, changes: readonly Change[]): void {
  // A transaction may change one service several times.
  const ofServices = changes.filter((change) => change.table === 'services')
  const byId = [...groupBy(ofServices, ({ id }) => id).values()]
  function listSpecs(services: readonly (Service | undefined)[]) {
    const existing = services.filter((service) => service !== undefined)
    return existing.filter((service) => getStackName(service) === stack).map(({ spec }) => spec)
  }
  const before = listSpecs(byId.map((ofService) => ofService[0]?.before))
  const after = listSpecs(byId.map((ofService) => ofService.at(-1)?.after))
  const isNewCopy = changes.some(
    (change) =>
      change.table === 'stackCopies' &&
      change.id === stack &&
      change.after?.state !== 'removing' &&
      (change.before === undefined || change.before.state === 'removed'),
  )
  const scope = { view: tx, stack }
  const violation = tooManyTasks(scope, before, after) ?? (isNewCopy ? judgeTasks(scope, 1) : undefined)
  if (violation === undefined) return
  const text = `${violation.reason}. ${violation.remedy}`
  throw refusalError(user.id, { kind: 'stack', name: stack, field: 'Mode', text })
}

function isAllowed(write: UserWrite, change: Change): boolean {
  const { user } = write
  const deploys = (stack = '') => user.role === 'deploy' && user.stacks.includes(stack)
  switch (change.table) {
    case 'services':
      checkService(write, change.before, change.after)
      return true
    case 'networks':
    case 'secrets':
    case 'configs':
      // The shared proxy network is created automatically with the first site (a service with the label `skep.http`).
      if (change.id === proxyNetwork.id && write.tx.services.countBy('network', change.id) > 0) return true
      checkObject(write, kinds[change.table], change.before, change.after)
      return true
    case 'tasks':
      return deploys(change.before?.serviceAnnotations.labels[stackLabel])
    case 'stacks':
      // The images of a new copy are uploaded for its original.
      if (!deploys(change.id) && !makesCopiesOf(user, change.id)) return false
      return String(change.before?.grants ?? '') === String(change.after?.grants)
    case 'variables':
      return deploys((change.after ?? change.before)?.stack)
    case 'logins':
      return change.id === user.fingerprint
    case 'stackCopies':
      return [change.before, change.after].every(
        (copy) => !copy || (user.role === 'deploy' && !copy.isDrill && coversCopy(user, copy.id, copy)),
      )
    case 'standbyPairs':
      return user.stacks.some((stack) => isNamedAfter(stack, change.id))
    case 'localVolumes': {
      // These records say which replicas (`users`) have their data in a local volume. A deployer may not create a
      // record, and may remove only its own replicas from one.
      if (change.before === undefined) return false
      const removed = change.before.users.filter((name) => !change.after?.users.includes(name))
      return removed.every((name) => user.stacks.some((stack) => isNamedAfter(stack, name)))
    }
    // These only record what has happened to services.
    case 'revisions':
    case 'crashes':
    case 'deployments':
    case 'removedServices':
    case 'removedStacks':
    case 'localImages':
      return true
    case 'audit':
    case 'certificates':
    case 'clusters':
    case 'nodes':
    case 'users':
    case 'volumes':
    case 'volumeMoves':
    case 'operations':
    case 'backups':
    case 'drills':
    case 'writeParts':
      return false
    default:
      return change satisfies never
  }
}

const kinds = { networks: 'network', secrets: 'secret', configs: 'config' } as const

interface Named {
  readonly spec: Pick<ServiceSpec, 'Name' | 'Labels'>
}

function checkObject(
  { tx, committed, user }: UserWrite,
  kind: SpecKind,
  before?: Named,
  after?: Named,
): void {
  const { spec } = before ?? after ?? { spec: {} }
  const { Name: name = '' } = spec
  const scope = { view: tx, committed, stack: mustDeploy(user, kind, name, getStackName({ spec })) }
  if (after === undefined) return
  if (getStackName(after) !== scope.stack)
    throw refusalError(user.id, {
      kind,
      name,
      field: `Labels[${stackLabel}]`,
      text: `it must stay ${scope.stack}`,
    })
  mustAllowSpec(user, scope, kind, after.spec, before === undefined)
}

function checkService(write: UserWrite, before?: Service, after?: Service): void {
  const { tx, user } = write
  if (before !== undefined) mustOwnService(user, tx, before.spec)
  if (after === undefined || after.spec === before?.spec) return
  // Check the stored specs too: a slot may restart with an earlier release, and a failed update returns to one.
  if (before !== undefined) {
    for (const spec of listStoredSpecs(after)) mustOwnService(user, tx, spec)
  }
  checkObject(write, 'service', before, after)
  // A one-off task (`skep run`) inherits the registry login and the grants of its origin service, so the deployer must
  // own that service too.
  const origin = findOriginService(tx, after.spec)
  if (origin !== undefined) mustOwnService(user, tx, origin.spec)
}

/**
 * Whether the update would use a stored registry login for another image repository. A service keeps its login through
 * updates, so by changing the image, a deployer could send an administrator's login to its own registry, or pull the
 * private images of others.
 */
function hasLoginOfOthers(before: Service, after: Service, sentLogins: readonly unknown[]): boolean {
  if (after.registryAuth === undefined || sentLogins.includes(after.registryAuth)) return false
  const { newest, previous } = getReleases(before)
  return ![newest, previous].some(
    (release) =>
      release?.registryAuth === after.registryAuth &&
      repositoryOfImage(release?.spec) === repositoryOfImage(after.spec),
  )
}

/**
 * Checks that a stack to which an administrator adds services cannot be confused with a stack that has users. Volumes
 * belong to a stack by their name prefix, so the users of `shop` could reach the volumes of `shop_eu`.
 * @throws {SwarmError} FailedPrecondition.
 */
export function checkNewStacks(tx: Tx): void {
  if (tx.users.size === 0) return
  for (const change of tx.changes) {
    if (change.table !== 'services') continue
    const before = change.before && getStackName(change.before)
    const after = change.after && getStackName(change.after)
    if (after !== undefined && after !== before) checkNoOverlap(after, listStacksOfUsers(tx))
  }
}
