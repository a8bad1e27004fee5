import { batch, signal, type Signal } from '@preact/signals'
import { ApiError, call, openSocket } from './http.js'
import type { Kind, Objects, SwarmState, WatchMessage } from './types.js'

/** The page's copy of all swarm objects, kept up to date over one WebSocket. */

type Table<K extends Kind> = ReadonlyMap<string, Objects[K]>

export const tables: { readonly [K in Kind]: Signal<Table<K>> } = {
  node: signal(new Map()),
  service: signal(new Map()),
  task: signal(new Map()),
  network: signal(new Map()),
  secret: signal(new Map()),
  config: signal(new Map()),
  volume: signal(new Map()),
}

/** The swarm's overall status. Undefined until the first response. */
export const swarm = signal<SwarmState | undefined>(undefined)

/**
 * The state of the connection. `lost`: the data is stale since `since`. `refused`: the daemon cannot serve swarm data,
 * and gives a reason. `denied`: this browser may not use the API.
 */
export type Connection =
  | { readonly state: 'connecting' | 'live' }
  | { readonly state: 'lost'; readonly since: Date }
  | { readonly state: 'refused' | 'denied'; readonly reason: string }

export const connection = signal<Connection>({ state: 'connecting' })

/** Silence of this length means a lost connection, because the daemon sends a message every five seconds. */
const silenceMs = 12_000
const longestRetryMs = 5000
const statusPauseMs = 500
/** Interval for polling the status, because failures expire over time without any object changing. */
const statusAgeMs = 10_000

/** The version of the swarm's state up to which the tables are complete. */
let version: number | undefined
let retryMs = 250
/** The latest socket. Messages of earlier ones are ignored. */
let current: WebSocket | undefined

export function connect(): void {
  const socket = openSocket('GET /skep/v1/watch', { query: { since: version } })
  current = socket
  const isCurrent = () => socket === current
  let wasOpen = false
  let silence: ReturnType<typeof setTimeout> | undefined
  let listing: Promise<void> = Promise.resolve()
  const expectMore = () => {
    clearTimeout(silence)
    silence = setTimeout(() => socket.close(), silenceMs)
  }
  expectMore()
  socket.addEventListener('message', ({ data }: MessageEvent<string>) => {
    wasOpen = true
    retryMs = 250
    expectMore()
    const message = JSON.parse(data) as WatchMessage
    // Changes that arrive while the lists are loading are applied afterwards.
    if (message.listAgain) listing = listAll(isCurrent)
    listing = listing.then(() => (isCurrent() ? apply(message) : undefined))
    listing.catch(() => socket.close())
  })
  socket.addEventListener('close', () => {
    clearTimeout(silence)
    void explainLoss(wasOpen)
    setTimeout(connect, retryMs)
    retryMs = Math.min(longestRetryMs, retryMs * 2)
  })
}

async function explainLoss(wasOpen: boolean): Promise<void> {
  const { state } = connection.value
  if (state === 'live') connection.value = { state: 'lost', since: new Date() }
  if (wasOpen) return
  try {
    await call('GET /skep/v1/status')
  } catch (error) {
    if (error instanceof ApiError && [401, 403].includes(error.status))
      connection.value = { state: 'denied', reason: error.message }
    // 503 means that the node is no manager or is locked. Discard the version, because the next data may come from
    // another swarm.
    if (!(error instanceof ApiError) || error.status !== 503 || error.isTransient) return
    version = undefined
    connection.value = { state: 'refused', reason: error.message }
  }
}

function apply(message: WatchMessage): void {
  batch(() => {
    const changed = new Map<Kind, Map<string, Objects[Kind]>>()
    for (const { kind, id, ...objects } of message.changes) {
      // The page keeps no copy of stacks and deployments.
      if (kind === 'stack' || kind === 'deployment') continue
      const object = objects[kind]
      const table = changed.get(kind) ?? new Map<string, Objects[Kind]>(tables[kind].value)
      changed.set(kind, table)
      if (object === undefined) table.delete(id)
      else table.set(id, object)
    }
    for (const [kind, table] of changed) replace(kind, table)
    if (connection.value.state !== 'live') connection.value = { state: 'live' }
  })
  version = message.version
  if (message.changes.length > 0 || message.listAgain) refreshStatus()
}

function replace(kind: Kind, table: ReadonlyMap<string, Objects[Kind]>): void {
  const target: Signal<ReadonlyMap<string, Objects[Kind]>> = tables[kind]
  target.value = table
}

async function listAll(isWanted: () => boolean): Promise<void> {
  const byId = <T extends { readonly ID: string }>(objects: readonly T[]) =>
    new Map(objects.map((object) => [object.ID, object]))
  const [node, service, task, secret, config, network, volume] = await Promise.all([
    call('GET /nodes').then(byId),
    call('GET /services').then(byId),
    call('GET /tasks').then(byId),
    call('GET /secrets').then(byId),
    call('GET /configs').then(byId),
    call('GET /networks', { query: { filters: { scope: ['swarm'] } } }),
    call('GET /volumes'),
  ])
  if (!isWanted()) return
  const clusterVolumes = (volume.Volumes ?? []).flatMap((listed) =>
    listed.ClusterVolume === undefined ? [] : [[listed.ClusterVolume.ID, listed] as const],
  )
  batch(() => {
    tables.node.value = node
    tables.service.value = service
    tables.task.value = task
    tables.secret.value = secret
    tables.config.value = config
    tables.network.value = new Map(network.map((listed) => [listed.Id, listed]))
    tables.volume.value = new Map(clusterVolumes)
  })
}

let statusTimer: ReturnType<typeof setTimeout> | undefined
let statusDue = Infinity
/** The swarm has changed since the last request for the status began. */
let isStatusStale = false

/** Reloads the services' states after `delayMs`, and periodically from then on. */
export function refreshStatus(delayMs = statusPauseMs): void {
  isStatusStale = true
  const due = Date.now() + delayMs
  if (due >= statusDue) return
  clearTimeout(statusTimer)
  statusDue = due
  statusTimer = setTimeout(() => {
    isStatusStale = false
    const again = () => {
      statusDue = Infinity
      refreshStatus(isStatusStale ? statusPauseMs : statusAgeMs)
    }
    call('GET /skep/v1/status').then(
      (state) => {
        swarm.value = state
        again()
      },
      // Just retry after an error, because the WebSocket already reports a lost connection.
      again,
    )
  }, delayMs)
}
