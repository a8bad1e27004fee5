// Manages the users of the API, and the grants of stacks. A user authenticates with a client certificate from a
// separate CA, the access CA. A user with the role `deploy` (a deployer) may change only its own stacks. A grant, such
// as `port=443`, lets a stack's deployers use something outside the stack.

import {
  createRootCa,
  createSigner,
  computeFingerprint,
  issueApiCertificate,
  parseCsr,
} from '../../ca/index.js'
import type { Env } from '../../env/env.js'
import {
  grantForms,
  listGrantsOfKind,
  isForbiddenGrant,
  isHostCaller,
  isNamedAfter,
  isValidGrant,
  localCallerName,
} from '../../model/access/access.js'
import { getDashboardHost } from '../../model/access/login.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import { previewUserFeature, requireFeature } from '../../model/cluster/cluster-version.js'
import { badRequest, wrongState, notFound } from '../../model/errors.js'
import { readLabel } from '../../model/labels/index.js'
import type { Cluster, StackAccess, User } from '../../model/objects.js'
import { getStackName } from '../../model/stacks/stack.js'
import { oldestFirst } from '../../model/access/audit.js'
import type { Tx } from '../../store/store.js'
import type { ControlContext } from './context.js'
import type { Control, NewUser, WriteArgs } from './interface.js'
import { errorWithRemedies, option } from '../../model/problems/remedies.js'

const dayMs = 86_400_000
const maxLifetimeMs = 3650 * dayMs
/**
 * `keptMs`: how long the audit records of a removed user stay at least. `recordsAtOnce`: how many older records one
 * `addUser` deletes at most.
 */
const formerUsers = { keptMs: 90 * dayMs, recordsAtOnce: 5000 }
/** The number of uploaded images that a stack remembers. Its services keep their images regardless. */
const maxUploads = 100

/** Implements `Control.addUser`. */
export async function addUser(
  { env, store }: ControlContext,
  { csrPem, ...user }: WriteArgs<'addUser'>,
): ReturnType<Control['addUser']> {
  checkNewUser(user)
  const publicKeyDer = parseCsr(csrPem)
  return store.update((tx) => {
    if (readLabel(requireCluster(tx).spec.Labels, 'skep.access.listen') === undefined) {
      const text = "the managers have no port for users: open it with 'skep label skep.access.listen=:2376'"
      throw wrongState(text)
    }
    const { expiresAtMs } = storeUser(tx, user, { fingerprint: computeFingerprint(publicKeyDer) })
    const { certPem, keyPem } = ensureAccessCa(env, tx)
    const request = { commonName: user.name, publicKeyDer, expiryMs: user.lifetimeMs }
    const certificatePem = issueApiCertificate(env, createSigner(certPem, keyPem), request)
    return { certificatePem, caPem: certPem, expiresAtMs }
  })
}

/** @throws {SwarmError} InvalidArgument. */
export function checkNewUser({ name, role, stacks, previews, lifetimeMs }: NewUser): void {
  if (!/^[a-z\d][a-z\d_.@-]{0,63}$/.test(name) || name === localCallerName)
    throw badRequest(
      `invalid user name "${name}": use up to 64 of a-z, 0-9 and _.@-, but not "${localCallerName}"`,
    )
  if (previews !== undefined && (role !== 'deploy' || stacks.length > 0))
    throw badRequest('a user for previews has the role deploy, and no stacks: name none')
  if (role === 'deploy' && stacks.length === 0 && previews === undefined)
    throw badRequest('the role deploy needs a stack: name one')
  if (role === 'admin' && stacks.length > 0) throw badRequest('the role admin covers all stacks: name none')
  if (!(lifetimeMs >= 1000 && lifetimeMs <= maxLifetimeMs))
    throw badRequest('a user must expire after one second to ten years')
}

/** Creates or replaces a user that has passed `checkNewUser`. */
export function storeUser(
  tx: Tx,
  { name, role, stacks, previews, lifetimeMs, replace }: NewUser,
  credential: Pick<User, 'fingerprint' | 'usesPasskey'>,
): User {
  if (previews !== undefined) {
    requireFeature(tx, previewUserFeature)
    checkStackName(tx, previews.original)
  }
  const before = tx.users.get(name)
  if (before !== undefined) {
    if (!replace)
      throw errorWithRemedies(
        'AlreadyExists',
      )`user ${name} already exists: to renew it, add ${option('replace')}`
    // A renewal that forgets the stacks must not open all others.
    if (role === 'view' && stacks.length === 0 && before.stacks.length > 0)
      throw wrongState(
        `user ${name} has only ${before.stacks.join(', ')}, and would read all stacks: name its stacks again, or remove the user first`,
      )
    // Pull requests have this user's credential.
    if (before.previews !== undefined && previews === undefined)
      throw wrongState(
        `user ${name} has only previews: renew it with 'skep ci setup --replace', or remove the user first`,
      )
    removeUser(tx, { name })
  }
  const expiresAtMs = tx.nowMs + lifetimeMs
  const user = tx.create('users', {
    id: name,
    role,
    stacks,
    ...(previews && { previews }),
    expiresAtMs,
    ...credential,
  })
  for (const stack of stacks) checkStackName(tx, stack)
  forgetFormerUsers(tx)
  return user
}

export function removeUser(tx: Tx, { name }: WriteArgs<'removeUser'>): void {
  const user = tx.users.get(name)
  if (user === undefined) throw notFound('user', name)
  tx.remove('users', name)
  if (user.usesPasskey) tx.remove('logins', user.fingerprint)
}

/** Implements `Control.changeGrants`. */
export function changeGrants(
  tx: Tx,
  { stack, add, remove }: WriteArgs<'changeGrants'>,
): { grants: readonly string[] } {
  checkStackName(tx, stack)
  for (const grant of add) checkGrant(stack, grant)
  const taken = listGrantsOfKind(add, 'host').find((host) => host === getDashboardHost(tx))
  if (taken !== undefined)
    throw wrongState(`host=${taken} cannot be granted, because the dashboard has that name: choose another`)
  const { grants: before, images } = getStackAccess(tx, stack)
  const missing = remove.find((grant) => !before.includes(grant))
  if (missing !== undefined) throw notFound('grant', missing, `stack ${stack} has no grant ${missing}`)
  // A stack has one limit of tasks, so a new one replaces the old.
  const isReplaced = (grant: string) => isTaskLimit(grant) && add.some(isTaskLimit)
  const kept = before.filter((grant) => !remove.includes(grant) && !isReplaced(grant))
  const grants = [...new Set([...kept, ...add])].sort()
  if (grants.length + images.length === 0) tx.remove('stacks', stack)
  else tx.update('stacks', stack, { grants })
  return { grants }
}

/** Records that a stack has uploaded a locally built image, which allows its deployers to run that image. */
export function uploadImage(tx: Tx, { stack, digest }: WriteArgs<'uploadImage'>): void {
  const others = getStackAccess(tx, stack).images.filter((image) => image !== digest)
  tx.update('stacks', stack, { images: [...others, digest].slice(-maxUploads) })
}

/** Returns the CA that signs the users' client certificates, and creates it if the swarm has none. */
export function ensureAccessCa(env: Env, tx: Tx): NonNullable<Cluster['accessCa']> {
  const cluster = requireCluster(tx)
  if (cluster.accessCa !== undefined) return cluster.accessCa
  const accessCa = createRootCa(env, { commonName: 'skep-access-ca' })
  tx.update('clusters', cluster.id, { accessCa })
  return accessCa
}

/**
 * Refuses stacks such as `shop` and `shop_eu`. A volume or an event is assigned to a stack only by the prefix of its
 * name, so the users of `shop` could reach the volumes of `shop_eu`.
 * @throws {SwarmError} FailedPrecondition if `stack` could share a name with one of `others`.
 */
export function checkNoOverlap(stack: string, others: readonly string[]): void {
  const covers = (a: string, b: string) => isNamedAfter(a.toLowerCase(), `${b.toLowerCase()}_`)
  const rival = others.find((other) => other !== stack && (covers(stack, other) || covers(other, stack)))
  if (rival === undefined) return
  throw wrongState(
    `the stacks ${stack} and ${rival} could have objects with the same name, so a user of one could reach the other: rename one of them, for example with - in place of _`,
  )
}

/** Returns the stacks that have a deployer or a viewer of their own. */
export function listStacksOfUsers(tx: Tx): readonly string[] {
  return tx.users.list().flatMap(({ stacks }) => stacks)
}

export function checkStackName(tx: Tx, stack: string): void {
  if (!/^[a-zA-Z\d][\w-]{0,60}$/.test(stack))
    throw badRequest(`invalid stack name "${stack}": use letters, digits, - and _`)
  const existing = [tx.services, tx.removedServices, tx.networks, tx.secrets, tx.configs].flatMap((table) =>
    table.unsorted().flatMap((object) => getStackName(object) ?? []),
  )
  checkNoOverlap(stack, [...new Set([...existing, ...listStacksOfUsers(tx)])])
}

const isTaskLimit = (grant: string) => grant.startsWith('tasks=')

function checkGrant(stack: string, grant: string): void {
  if (grant.startsWith('mount=') && !grant.endsWith(':ro'))
    throw badRequest(
      `${grant} cannot be granted, because a deployer may not write to a directory of the host: add :ro, or move the files into a volume`,
    )
  if (!isValidGrant(grant))
    throw badRequest(`invalid grant "${grant}": want KIND=VALUE, of ${Object.keys(grantForms).join(', ')}`)
  if (isForbiddenGrant(grant))
    throw badRequest(`${grant} cannot be granted, because it leads to the host and to other containers`)
  if (listGrantsOfKind([grant], 'mount').some((mount) => !isNamedAfter(stack, mount)))
    throw badRequest(`${grant} names no service of stack ${stack}: write mount=${stack}_SERVICE:/PATH:ro`)
}

function getStackAccess(tx: Tx, id: string): StackAccess {
  return tx.stacks.get(id) ?? tx.create('stacks', { id, grants: [], images: [] })
}

/** Keeps the audit log from growing forever in a swarm that creates a user for each job. */
function forgetFormerUsers(tx: Tx): void {
  const old = tx.audit
    .unsorted()
    .filter(({ user }) => !isHostCaller(user) && tx.users.get(user) === undefined)
    .filter(({ updatedAtMs }) => updatedAtMs < tx.nowMs - formerUsers.keptMs)
  for (const { id } of old.sort(oldestFirst).slice(0, formerUsers.recordsAtOnce)) tx.remove('audit', id)
}
