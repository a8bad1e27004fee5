import { inTime } from '../../env/deadline.js'
import { listLabelNames } from '../../model/labels/index.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { call } from '../../routes/call.js'
import { listServices, projectHere } from '../names/index.js'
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
  NETWORK: async (api) =>
    (await call(api, 'GET /networks')).flatMap(({ Scope, Name }) =>
      Scope === 'swarm' ? { value: Name } : [],
    ),
  NODE: async (api) =>
    (await call(api, 'GET /nodes')).map(({ ID, Description }) => ({ value: Description?.Hostname ?? ID })),
  USER: async (api) =>
    (await call(api, 'GET /skep/v1/users')).users.map(({ name, role }) => ({ value: name, summary: role })),
  SERVICE: (api) => objectNames(api, 'service'),
  STACK: (api) => objectNames(api, 'stack'),
  VOLUME: (api) => objectNames(api, 'data', 'volume'),
  async REPLICA(api) {
    const [{ backups }, prefix] = [await call(api, 'GET /skep/v1/backups'), `${projectHere()?.stack}_`]
    return backups
      .filter(({ saved }) => saved.length > 0)
      .flatMap(({ name }) => (name.startsWith(prefix) ? [name.slice(prefix.length), name] : name))
      .map((value) => ({ value }))
  },
  async TASK(api) {
    const names = new Map((await listServices(api)).map(({ id, name }) => [id, name]))
    return (await call(api, 'GET /tasks')).map(({ ID, ServiceID = '', Slot = '', Status }) => ({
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
export async function liveNames(kind: Kind): Promise<readonly Candidate[]> {
  const names = sources[kind](connect()).catch(() => [])
  return (await inTime(env, waitTimeoutMs, names)) ?? []
}

async function objectNames(api: DaemonClient, kind: string, summary = kind) {
  const here = projectHere()
  return listNamedObjects(await listServices(api))
    .filter((object) => object.kind === kind)
    .flatMap(({ name, stack, short }) => (short && stack === here?.stack ? [short, name] : name))
    .map((value) => ({ value, summary }))
}
