import { isIPv6 } from 'node:net'
import type { FastifyInstance } from 'fastify'
import { isNamedAfter, loginCallerName } from '../model/access/access.js'
import { getRepository } from '../model/backups/backups.js'
import { requireCluster } from '../model/cluster/cluster-of.js'
import { clusterVersion } from '../model/cluster/cluster-version.js'
import { readLabel } from '../model/labels/index.js'
import type { AuditRecord, User } from '../model/objects.js'
import { getStackName } from '../model/stacks/stack.js'
import { formatTime } from '../model/text/time.js'
import { oldestFirst } from '../model/access/audit.js'
import { formatCount } from '../model/text/units.js'
import type { View } from '../store/schema.js'
import type { RequestAccess } from './access/request-access.js'
import type { RouteContext } from './context.js'
import { sendJson, sendList, sendNothing } from './http/response.js'
import { listVolumes } from './local-volumes/list.js'
import {
  accessOperations as operations,
  type AuditResponse,
  type Handover,
  type StackContent,
  type UserResponse,
} from './schema/access.js'
import type { Sendable } from './schema/infer.js'
import type { NodeVolumeList } from './schema/local-volumes.js'
import { serve } from './serve.js'

const defaultAuditLimit = 100

/** The routes behind `skep user` and `skep audit`. */
export function registerUserRoutes(app: FastifyInstance, { backend: { swarm } }: RouteContext): void {
  serve(app, operations.whoami, async ({ access }, reply) => {
    await swarm.settled()
    const { name, fingerprint, session } = access.caller
    const view = access.localManager()?.view
    const user = fingerprint === undefined ? undefined : view?.users.get(name)
    // The user's own view lacks the swarm's labels.
    const wholeView = user && !user.usesPasskey ? swarm.localManager()?.view : undefined
    return sendJson(reply, {
      ...(wholeView && { hosts: listUserPortAddresses(wholeView, swarm.status().nodeAddr) }),
      ...(view && user ? toUser(view, user) : { name, role: 'admin', stacks: [] }),
      ...(session !== undefined && { isSignedIn: true }),
      ...(view && { clusterVersion: clusterVersion(view) }),
    })
  })

  serve(app, operations.users, async ({ access }, reply) => {
    const { view } = await access.manager()
    return sendJson(reply, { users: view.users.list().map((user) => toUser(view, user)) })
  })

  serve(app, operations.add, async ({ access, body }, reply) => {
    const { name, role, stacks = [], lifetimeSeconds, csr: csrPem, replace = false } = body
    const { view, control } = await access.manager()
    const handover = await describeHandover(access, view, { id: name, role, stacks })
    const lifetimeMs = lifetimeSeconds * 1000
    const { stackName: original, withData = false } = body.previews ?? {}
    const rights = { role, stacks, ...(original !== undefined && { previews: { original, withData } }) }
    const added = await control.addUser({ name, ...rights, lifetimeMs, csrPem, replace })
    const user = describeUser({ id: name, ...rights, expiresAtMs: added.expiresAtMs }, 'certificate')
    const hosts = listUserPortAddresses(view, swarm.status().nodeAddr)
    return sendJson(reply, {
      user,
      certificate: added.certificatePem,
      ca: added.caPem,
      host: hosts[0] ?? '',
      hosts,
      ...handover,
    })
  })

  serve(app, operations.remove, async ({ access, params }, reply) => {
    const { control } = await access.manager()
    await control.removeUser({ name: params.id })
    return sendNothing(reply)
  })

  serve(app, operations.grants, async ({ access }, reply) => {
    const { view } = await access.manager()
    const stacks = view.stacks.list().filter(({ grants }) => grants.length > 0)
    return sendJson(reply, { stacks: stacks.map(({ id, grants }) => ({ stackName: id, grants })) })
  })

  serve(app, operations.grant, async ({ access, params, body }, reply) => {
    const { add = [], remove = [] } = body
    const { control } = await access.manager()
    const result = await control.changeGrants({ stack: params.id, add, remove })
    return sendJson(reply, { stackName: params.id, ...result })
  })

  serve(app, operations.audit, async ({ access, query }, reply) => {
    const { stack = '', user = '', since, limit = defaultAuditLimit } = query
    const { view } = await access.manager()
    const matches = (record: AuditRecord) => {
      if (record.version <= (since ?? 0)) return false
      if (query.operations && record.operation === undefined) return false
      if (stack !== '' && record.stack !== stack && !record.concernsAllStacks) return false
      return user === '' || record.user === user || record.user === loginCallerName(user)
    }
    const records = view.audit.unsorted().filter(matches).sort(oldestFirst)
    // A client with `since` pages forward, and gets the oldest records. Any other gets the newest.
    const end = since === undefined ? records.length : Math.min(limit, records.length)
    const page = records.slice(Math.max(0, end - limit), end)
    const version = records[end - 1]?.version ?? since ?? 0
    return sendList(reply, page, encodeRecord, [`{"version":${version},"records":[`, ']}\n'])
  })
}

/** This can be slow, so call it before the write: a client that timed out afterwards would lose the credential. */
export async function describeHandover(
  access: RequestAccess,
  view: View,
  { id, role, stacks }: Pick<User, 'id' | 'role' | 'stacks'>,
): Promise<Sendable<Handover>> {
  const newStacks = stacks.filter((stack) => !view.users.get(id)?.stacks.includes(stack))
  const inherited = await listStackContents(access, view, newStacks)
  const { stackNeeds } = await import('../manager/access/needs.js')
  return { needs: role === 'deploy' ? stacks.map((stack) => stackNeeds(view, stack)) : [], ...inherited }
}

async function listStackContents(access: RequestAccess, view: View, stacks: readonly string[]) {
  if (stacks.length === 0) return { existing: [], warnings: [] }
  const { volumes, warnings } = await listVolumes(access, view, { skipSizes: true })
  return { existing: stacks.flatMap((stack) => describeStackContents(view, stack, volumes)), warnings }
}

function toUser({ logins }: View, user: User): UserResponse {
  if (!user.usesPasskey) return describeUser(user, 'certificate')
  return describeUser(user, logins.get(user.fingerprint)?.passkey === undefined ? 'link' : 'passkey')
}

export function describeUser(
  {
    id,
    role,
    stacks,
    previews,
    expiresAtMs,
  }: Pick<User, 'id' | 'role' | 'stacks' | 'previews' | 'expiresAtMs'>,
  credential: NonNullable<UserResponse['credential']>,
): UserResponse {
  return {
    name: id,
    role,
    stacks: [...stacks],
    ...(previews && { previews: { stackName: previews.original, withData: previews.withData } }),
    expiresAt: formatTime(expiresAtMs),
    credential,
  }
}

function encodeRecord(record: AuditRecord): Buffer {
  const { user, from, action, stack: stackName, result, reason, count, operation } = record
  const time = formatTime(record.createdAtMs)
  const shown: Sendable<AuditResponse> = {
    time,
    user,
    from,
    action,
    stackName,
    result,
    reason,
    count,
    operation,
  }
  return Buffer.from(JSON.stringify(shown))
}

/** Returns the addresses that a new credential names: the swarm's public names, or else its managers, this one first. */
function listUserPortAddresses(view: View, nodeAddr: string): string[] {
  const { Labels } = requireCluster(view).spec
  const { host: bound = '', port = 0 } = readLabel(Labels, 'skep.access.listen') ?? {}
  const publicNames = readLabel(Labels, 'skep.access.names') ?? []
  const listensEverywhere = ['', '0.0.0.0', '::'].includes(bound)
  const managers = view.nodes.list().filter(({ role, witness }) => role === 'manager' && witness !== true)
  const addresses = listensEverywhere ? [nodeAddr, ...managers.map(({ status }) => status.addr)] : [bound]
  const hosts = new Set(publicNames.length > 0 ? publicNames : addresses)
  return [...hosts].map((host) => `tcp://${isIPv6(host) ? `[${host}]` : host}:${port}`)
}

/**
 * Lists the objects and data that already exist under a stack's name. A user who is given the stack gets access to all
 * of them, even those of an earlier owner: `docker stack rm` keeps data, grants and history.
 * @param volumes the volumes of all nodes. A stack may mount every volume that is named after it.
 */
function describeStackContents(
  view: View,
  stack: string,
  volumes: NodeVolumeList['volumes'],
): readonly StackContent[] {
  const listNames = (table: 'services' | 'networks' | 'secrets' | 'configs') =>
    view[table].by('stack', stack).map(({ spec }) => spec.Name)
  const isOwnReplica = (replica: string) => isNamedAfter(stack, replica)
  const grants = view.stacks.get(stack)?.grants ?? []
  const backups = view.backups.list().filter(({ repository }) => repository === getRepository('', stack))
  const stackUsers = view.users
    .list()
    .filter(({ stacks, previews }) => stacks.includes(stack) || previews?.original === stack)
  const contents = {
    services: listNames('services'),
    networks: listNames('networks'),
    secrets: listNames('secrets'),
    configs: listNames('configs'),
    volumes: volumes
      .filter(({ name, users }) => isNamedAfter(stack, name) || users.some(isOwnReplica))
      .map(({ name, hostname }) => `${name} on ${hostname}`),
    backups: backups.flatMap((backup) => backup.volumes),
    variables: view.variables.by('stack', stack).map(({ name }) => name),
    grants,
    users: stackUsers.map(({ id }) => id),
    history: describeHistory(view, stack),
  }
  return Object.entries(contents)
    .filter(([, names]) => names.length > 0)
    .map(([kind, names]) => ({ stackName: stack, kind, names: [...new Set(names)].sort() }))
}

/** Counts the records that a stack has left behind, in texts such as `3 deployments`. */
function describeHistory(view: View, stack: string): readonly string[] {
  const removedServices = view.removedServices.unsorted().filter((service) => getStackName(service) === stack)
  const auditRecords = view.audit.unsorted().filter((record) => record.stack === stack)
  const counts = {
    deployment: view.deployments.countBy('stack', stack),
    'removed service': removedServices.length,
    'uploaded image': view.stacks.get(stack)?.images?.length ?? 0,
    'audit record': auditRecords.length,
  }
  return Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([noun, count]) => formatCount(count, noun))
}
