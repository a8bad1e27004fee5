import { Condition } from '../../env/condition.js'
import { sleep, type Env } from '../../env/env.js'
import type { Changed as Written } from '../../manager/events/change-feed.js'
import { listAttempts, findAttempt } from '../../manager/policy/deployments.js'
import { isOneOff } from '../../model/services/one-off.js'
import type { View } from '../../store/store.js'
import type { ManagerReader } from '../backend.js'
import { listStackNames, summariseStack, toDeployment } from '../convert/deployment.js'
import { stringifyExact } from '../convert/json.js'
import { toNetworkInspect, toSummary } from '../convert/network.js'
import { encodeNode } from '../convert/node.js'
import { encodeConfig, encodeSecret } from '../convert/secret.js'
import { encodeService } from '../convert/service.js'
import { encodeTask } from '../convert/task.js'
import { toVolume } from '../convert/volume.js'
import { isVisibleNetwork } from '../find-network.js'
import { heartbeatMs, sliceLimits } from '../http/response.js'

/**
 * After a batch, the stream pauses in proportion to the number of changes. So a single change is sent almost at once.
 */
const pauseAfterBatch = { perChangeMs: 5, maxMs: 100 }

/** A stack is not stored. It changes with its services, tasks and deployments. */
type WatchedTable = Written['table'] | 'stacks'
type Changed = Omit<Written, 'table'> & { readonly table: WatchedTable }

const kinds: Readonly<Record<WatchedTable, string>> = {
  nodes: 'node',
  services: 'service',
  tasks: 'task',
  networks: 'network',
  secrets: 'secret',
  configs: 'config',
  volumes: 'volume',
  deployments: 'deployment',
  stacks: 'stack',
}

export interface WatchRequest {
  /** Where to resume the stream: the `version` of the last JSON line that the client received. */
  readonly since: number | undefined
  readonly signal: AbortSignal
  /** Returns false once the manager on this node has stopped or restarted. The stream then ends. */
  readonly isCurrent: () => boolean
  /** Whether the manager's view hides objects. The stream must then not even name their IDs. */
  readonly isRestricted?: boolean
}

/**
 * Streams changed objects as JSON lines. Each line has a `version`, and brings the client up to date with that version.
 * A slow client gets only the latest state of each object, so its backlog holds at most one entry per object.
 */
export async function* streamChangeLines(
  env: Env,
  manager: ManagerReader,
  { since, signal, isCurrent, isRestricted = false }: WatchRequest,
): AsyncGenerator<string> {
  const feed = manager.changes
  /** The latest unsent change of each object, in version order. */
  const pending = new Map<string, Changed>()
  const change = new Condition()
  const concerns = isRestricted ? createVisibilityFilter(manager.view) : () => true
  const note = (changed: Changed) => {
    if (!concerns(changed)) return
    const key = `${changed.table}/${changed.id}`
    pending.delete(key)
    pending.set(key, changed)
    if (changed.stack) note({ table: 'stacks', id: changed.stack, version: changed.version })
    change.notify()
  }
  const isFailing = (name: string) => readStack(manager, name)?.state === 'failing'
  /**
   * The stacks that the client has seen as `failing`. They are checked again after each wait, because a stack recovers
   * without any commit once its tasks have stayed up for long enough.
   */
  const failing = new Set(listStackNames(manager.view).filter(isFailing))
  const encode = (changed: Changed) => {
    if (changed.table === 'stacks' && isFailing(changed.id)) failing.add(changed.id)
    return encodeChange(manager, changed)
  }
  // A restricted client cannot resume, because the stack of a removed object is no longer known. It lists again.
  const missed = since === undefined || isRestricted ? undefined : feed.since(since)
  for (const changed of missed ?? []) note(changed)
  const unlisten = feed.listen(note)
  try {
    yield encodeLine(missed === undefined ? feed.version : (since ?? 0), [], missed === undefined)
    for (;;) {
      if (pending.size === 0) await change.next(env, heartbeatMs, signal)
      if (signal.aborted || !isCurrent()) return
      for (const id of [...failing].filter((name) => !isFailing(name))) {
        failing.delete(id)
        note({ table: 'stacks', id, version: feed.version })
      }
      const { changes, last } = takeFirst(pending, encode)
      yield encodeLine(pending.size === 0 ? feed.version : last, changes)
      await sleep(env, Math.min(changes.length * pauseAfterBatch.perChangeMs, pauseAfterBatch.maxMs))
    }
  } finally {
    unlisten()
  }
}

const hasStack = (view: View, name: string) =>
  view.services.by('stack', name).some(({ spec }) => !isOneOff(spec))
const readStack = (manager: ManagerReader, name: string) =>
  hasStack(manager.view, name) ? summariseStack(manager, name) : undefined

/** Returns a test that passes the changes of objects that are in the view, or were until this change. */
function createVisibilityFilter(view: View): (changed: Changed) => boolean {
  const tables = Object.keys(kinds) as WatchedTable[]
  const listIds = (table: WatchedTable) => {
    if (table === 'stacks') return listStackNames(view)
    const objects = table === 'deployments' ? view[table].list().flatMap(listAttempts) : view[table].list()
    return objects.map(({ id }) => id)
  }
  const has = (table: WatchedTable, id: string) => {
    if (table === 'stacks') return hasStack(view, id)
    if (table === 'deployments') return findAttempt(view, id) !== undefined
    return view[table].get(id) !== undefined
  }
  const shown = new Set(tables.flatMap((table) => listIds(table).map((id) => `${table}/${id}`)))
  return ({ table, id }) => {
    if (!has(table, id)) return shown.delete(`${table}/${id}`)
    shown.add(`${table}/${id}`)
    return true
  }
}

/**
 * Removes and encodes a slice of the oldest changes. Keeps changes with the same version together, because a client that
 * reconnects resumes after the last version it saw.
 */
function takeFirst(pending: Map<string, Changed>, encode: (changed: Changed) => string) {
  const changes: string[] = []
  let bytes = 0
  let last = 0
  for (const [key, changed] of pending) {
    const isFull = changes.length >= sliceLimits.objects || bytes >= sliceLimits.bytes
    if (isFull && changed.version !== last) break
    const text = encode(changed)
    changes.push(text)
    bytes += text.length
    last = changed.version
    pending.delete(key)
  }
  return { changes, last }
}

function encodeLine(version: number, changes: readonly string[], listAgain = false): string {
  return `{"version":${version},"listAgain":${listAgain},"changes":[${changes.join(',')}]}\n`
}

function encodeChange(manager: ManagerReader, { table, id }: Changed): string {
  const object = encodeObject(manager, table, id)
  const kind = kinds[table]
  const member = object ? `,"${kind}":${object}` : ''
  return `{"kind":"${kind}","id":${JSON.stringify(id)}${member}}`
}

/** Encodes an object as its list endpoint does. Returns undefined if the list would not include it. */
function encodeObject(manager: ManagerReader, table: WatchedTable, id: string): string | undefined {
  const { view } = manager
  switch (table) {
    case 'nodes': {
      const node = view.nodes.get(id)
      return node && encodeNode(node, manager.managerStatus(node)).toString()
    }
    case 'services': {
      const service = view.services.get(id)
      return service && encodeService(service).toString()
    }
    case 'tasks': {
      const task = view.tasks.get(id)
      // Like `GET /tasks`, leave out the tasks that only attach a standalone container to a network.
      if (task === undefined || (task.spec.Runtime ?? 'container') !== 'container') return undefined
      return encodeTask(task, (networkId) => view.networks.get(networkId)).toString()
    }
    case 'networks': {
      const network = view.networks.get(id)
      if (network === undefined || !isVisibleNetwork(network)) return undefined
      return stringifyExact(toSummary(toNetworkInspect(network)))
    }
    case 'secrets': {
      const secret = view.secrets.get(id)
      return secret === undefined || secret.isRetired ? undefined : encodeSecret(secret).toString()
    }
    case 'configs': {
      const config = view.configs.get(id)
      return config === undefined || config.isRetired ? undefined : encodeConfig(config).toString()
    }
    case 'volumes': {
      const volume = view.volumes.get(id)
      return volume && stringifyExact(toVolume(volume))
    }
    case 'deployments': {
      const deployment = findAttempt(view, id)
      return deployment && stringifyExact(toDeployment(deployment))
    }
    case 'stacks': {
      const stack = readStack(manager, id)
      return stack && JSON.stringify(stack)
    }
    default:
      return table satisfies never
  }
}
