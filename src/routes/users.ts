import { isIPv6 } from 'node:net'
import type { FastifyInstance } from 'fastify'
import { isNamedAfter, loginCallerName } from '../model/access/access.js'
import { getRepository } from '../model/backups/backups.js'
import { existingCluster } from '../model/cluster/cluster-of.js'
import { readLabel } from '../model/labels/index.js'
import type { AuditRecord, User } from '../model/objects.js'
import { getStackName } from '../model/stacks/stack.js'
import { formatTime } from '../model/text/time.js'
import { oldestFirst } from '../model/access/audit.js'
import { counted } from '../model/text/units.js'
import type { View } from '../store/schema.js'
import type { RequestAccess } from './access/request-access.js'
import type { RouteContext } from './context.js'
import { sendJson, sendList, sendNothing } from './http/response.js'
import { listVolumes } from './local-volumes/list.js'
import {
  accessOperations as operations,
  type AuditResponse,
  type StackContent,
  type UserResponse,
} from './schema/access.js'
import type { Sendable } from './schema/infer.js'
import type { NodeVolumeList } from './schema/local-volumes.js'
import { serve } from './serve.js'

const defaultAuditLimit = 100

/** The routes behind `skep user` and `skep audit`. */
export function userRoutes(app: FastifyInstance, { backend: { swarm } }: RouteContext): void {
  serve(app, operations.whoami, ({ access }, reply) => {
    const { name, fingerprint } = access.caller
    const user = fingerprint === undefined ? undefined : access.localManager()?.view.users.get(name)
    return sendJson(reply, user === undefined ? { name, role: 'admin', stacks: [] } : toUser(user))
  })

  serve(app, operations.users, async ({ access }, reply) =>
    sendJson(reply, { users: (await access.manager()).view.users.list().map(toUser) }),
  )

  serve(app, operations.add, async ({ access, body }, reply) => {
    const { name, role, stacks = [], lifetimeSeconds, csr: csrPem, replace = false } = body
    const { view, control } = await access.manager()
    // This can be slow, so it comes first: a client that gave up later would lose the credential.
    const inherited = await listStackContents(
      access,
      view,
      stacks.filter((stack) => !view.users.get(name)?.stacks.includes(stack)),
    )
    const { stackNeeds } = await import('../manager/access/needs.js')
    const needs = role === 'deploy' ? stacks.map((stack) => stackNeeds(view, stack)) : []
    const lifetimeMs = lifetimeSeconds * 1000
    const added = await control.addUser({ name, role, stacks, lifetimeMs, csrPem, replace })
    const user = toUser({ id: name, role, stacks, expiresAtMs: added.expiresAtMs })
    const host = portAddress(view, swarm.status().nodeAddr)
    return sendJson(reply, {
      user,
      certificate: added.certificatePem,
      ca: added.caPem,
      host,
      needs,
      ...inherited,
    })
  })

  serve(app, operations.remove, async ({ access, params }, reply) => {
    await (await access.manager()).control.removeUser({ name: params.id })
    return sendNothing(reply)
  })

  serve(app, operations.grants, async ({ access }, reply) => {
    const stacks = (await access.manager()).view.stacks.list().filter(({ grants }) => grants.length > 0)
    return sendJson(reply, { stacks: stacks.map(({ id, grants }) => ({ stackName: id, grants })) })
  })

  serve(
    app,
    operations.grant,
    async ({ access, params: { id: stack }, body: { add = [], remove = [] } }, reply) => {
      const { control } = await access.manager()
      return sendJson(reply, { stackName: stack, ...(await control.changeGrants({ stack, add, remove })) })
    },
  )

  serve(app, operations.audit, async ({ access, query }, reply) => {
    const { stack = '', user = '', since, limit = defaultAuditLimit } = query
    const records = (await access.manager()).view.audit
      .unsorted()
      .filter(
        (record) =>
          record.version > (since ?? 0) &&
          (stack === '' || record.stack === stack || record.concernsAllStacks) &&
          (user === '' || [user, loginCallerName(user)].includes(record.user)),
      )
      .sort(oldestFirst)
    const end = since === undefined ? records.length : Math.min(limit, records.length)
    const head = `{"version":${records[end - 1]?.version ?? since ?? 0},"records":[`
    return sendList(reply, records.slice(Math.max(0, end - limit), end), encodeRecord, [head, ']}\n'])
  })
}

async function listStackContents(access: RequestAccess, view: View, stacks: readonly string[]) {
  if (stacks.length === 0) return { existing: [], warnings: [] }
  const { volumes, warnings } = await listVolumes(access, view, { skipSizes: true })
  return { existing: stacks.flatMap((stack) => stackContents(view, stack, volumes)), warnings }
}

function toUser({
  id,
  role,
  stacks,
  expiresAtMs,
}: Pick<User, 'id' | 'role' | 'stacks' | 'expiresAtMs'>): UserResponse {
  return { name: id, role, stacks: [...stacks], expiresAt: formatTime(expiresAtMs) }
}

function encodeRecord(record: AuditRecord): Buffer {
  const { user, from, action, stack: stackName, result, reason, count } = record
  const time = formatTime(record.createdAtMs)
  const shown: Sendable<AuditResponse> = { time, user, from, action, stackName, result, reason, count }
  return Buffer.from(JSON.stringify(shown))
}

/** Returns the address that a new credential names: the swarm's first public name, or else this manager's address. */
function portAddress(view: View, nodeAddr: string): string {
  const { Labels } = existingCluster(view).spec
  const { host: bound = '', port = 0 } = readLabel(Labels, 'skep.access.listen') ?? {}
  const [host = /^(0\.0\.0\.0|::|)$/.test(bound) ? nodeAddr : bound] =
    readLabel(Labels, 'skep.access.names') ?? []
  return `tcp://${isIPv6(host) ? `[${host}]` : host}:${port}`
}

/**
 * Lists what a stack's name already has. A new user of that name gets all of it, even if it comes from an earlier
 * owner, because `docker stack rm` keeps data, grants and history.
 * @param volumes those of all nodes. A stack may mount every volume that is named after it.
 */
function stackContents(
  view: View,
  stack: string,
  volumes: NodeVolumeList['volumes'],
): readonly StackContent[] {
  const listNames = (table: 'services' | 'networks' | 'secrets' | 'configs') =>
    view[table].by('stack', stack).map(({ spec }) => spec.Name)
  const isOwnReplica = (replica: string) => isNamedAfter(stack, replica)
  const { grants = [], images = [] } = view.stacks.get(stack) ?? {}
  const some = (count: number, noun: string) => (count === 0 ? [] : [counted(count, noun)])
  const contents = {
    services: listNames('services'),
    networks: listNames('networks'),
    secrets: listNames('secrets'),
    configs: listNames('configs'),
    volumes: volumes
      .filter(({ name, users }) => isNamedAfter(stack, name) || users.some(isOwnReplica))
      .map(({ name, hostname }) => `${name} on ${hostname}`),
    backups: view.backups
      .list()
      .flatMap(({ repository, volumes: saved }) => (repository === getRepository('', stack) ? saved : [])),
    grants,
    users: view.users.list().flatMap(({ id, stacks }) => (stacks.includes(stack) ? id : [])),
    history: [
      ...some(view.deployments.countBy('stack', stack), 'deployment'),
      ...some(
        view.removedServices.unsorted().filter((service) => getStackName(service) === stack).length,
        'removed service',
      ),
      ...some(images.length, 'uploaded image'),
      ...some(view.audit.unsorted().filter((record) => record.stack === stack).length, 'audit record'),
    ],
  }
  return Object.entries(contents).flatMap(([kind, names]) =>
    names.length === 0 ? [] : { stackName: stack, kind, names: [...new Set(names)].sort() },
  )
}
