// Fetches the names of the swarm's objects for shell completion, such as the services for a `SERVICE` argument.
import { inTime } from '../../env/deadline.js'
import { listLabelNames } from '../../model/labels/index.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { call } from '../../routes/call.js'
import { listServices, findCurrentProject } from '../names/index.js'
import { listNamedObjects } from '../names/resolve.js'
import { env } from '../env.js'
import { connect } from '../target.js'

/** A word that the shell can insert at the cursor. */
export interface Candidate {
  readonly value: string
  readonly summary?: string
}

/** How to find the names for each placeholder in a command's usage. */
const sources = {
  KEY: () => Promise.resolve(listLabelNames('swarm').map((value) => ({ value }))),
  async NETWORK(api) {
    const networks = await call(api, 'GET /networks')
    return networks.filter(({ Scope }) => Scope === 'swarm').map(({ Name }) => ({ value: Name }))
  },
  async NODE(api) {
    const nodes = await call(api, 'GET /nodes')
    return nodes.map(({ ID, Description }) => ({ value: Description?.Hostname ?? ID }))
  },
  async USER(api) {
    const { users } = await call(api, 'GET /skep/v1/users')
    return users.map(({ name, role }) => ({ value: name, summary: role }))
  },
  SERVICE: (api) => listObjectNames(api, 'service'),
  STACK: (api) => listObjectNames(api, 'stack'),
  VOLUME: (api) => listObjectNames(api, 'data', 'volume'),
  async REPLICA(api) {
    const { backups } = await call(api, 'GET /skep/v1/backups')
    const prefix = `${findCurrentProject()?.stack}_`
    const candidates: Candidate[] = []
    for (const { name, saved } of backups) {
      if (saved.length === 0) continue
      if (name.startsWith(prefix)) candidates.push({ value: name.slice(prefix.length) })
      candidates.push({ value: name })
    }
    return candidates
  },
  async TASK(api) {
    const services = await listServices(api)
    const names = new Map(services.map(({ id, name }) => [id, name]))
    const tasks = await call(api, 'GET /tasks')
    return tasks.map(({ ID, ServiceID = '', Slot = '', Status }) => ({
      value: ID,
      summary: `${names.get(ServiceID) ?? ''}.${Slot} ${Status.State}`,
    }))
  },
} satisfies Record<string, (api: DaemonClient) => Promise<readonly Candidate[]>>

export type Kind = keyof typeof sources
export const isKind = (word: string): word is Kind => Object.hasOwn(sources, word)

/** How long completion waits for the daemon after the user presses Tab. */
const waitTimeoutMs = 300

/**
 * Fetches the names of the swarm's objects. Returns none if the daemon is too slow or is not a manager, because
 * completion cannot show errors.
 */
export async function fetchNames(kind: Kind): Promise<readonly Candidate[]> {
  const names = sources[kind](connect()).catch(() => [])
  return (await inTime(env, waitTimeoutMs, names)) ?? []
}

/** Lists the full names of all objects of a kind, and the short names of those in this directory's project. */
async function listObjectNames(api: DaemonClient, kind: string, summary = kind) {
  const here = findCurrentProject()
  const candidates: Candidate[] = []
  for (const object of listNamedObjects(await listServices(api))) {
    if (object.kind !== kind) continue
    if (object.short && object.stack === here?.stack) candidates.push({ value: object.short, summary })
    candidates.push({ value: object.name, summary })
  }
  return candidates
}
