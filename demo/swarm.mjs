// Sets up the demo's swarm and its stack, for both `npm run demo` and docker-compose.yml.
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

/**
 * @typedef {object} Daemon
 * @property {string} name starts with `manager` if the node becomes one.
 * @property {string} api `HOST:PORT` of its API.
 * @property {string} cluster `IP:PORT` for the other nodes.
 */

const pollMs = 200
/** Only detects a hang. A busy machine may need minutes. */
const patienceMs = 300_000

export const projectDirectory = fileURLToPath(new URL('..', import.meta.url))
/** The arguments of `skep` that deploy the stack from `projectDirectory`. */
export const deployShop = ['deploy', 'shop', '-c', 'demo/compose.yaml']

/** Sends a GET, or a POST if there is a body. @returns the parsed answer. @throws {Error} unless it is a 2xx. */
export async function call({ name, api }, path, body) {
  const response = await fetch(
    `http://${api}${path}`,
    body && { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) },
  )
  const text = await response.text()
  if (!response.ok) throw new Error(`${name}: ${path}: ${response.status} ${text.trim()}`)
  return text === '' ? undefined : JSON.parse(text)
}

/** Repeats `attempt` until its result is truthy, and returns that. It may throw meanwhile, as during an election. */
export async function until(what, attempt) {
  let cause
  for (const endMs = performance.now() + patienceMs; performance.now() < endMs; await delay(pollMs)) {
    try {
      const result = await attempt()
      if (result) return result
    } catch (error) {
      cause = error
    }
  }
  throw new Error(`gave up waiting for ${what}`, { cause })
}

/**
 * Joins daemons into one swarm. It skips those that are in it already, so it can run again.
 * @param {Daemon[]} daemons the first manager among them leads a new swarm.
 */
export async function formSwarm(daemons) {
  const isManager = ({ name }) => name.startsWith('manager')
  const addresses = ({ cluster }) => ({ ListenAddr: cluster, AdvertiseAddr: cluster })
  const states = await Promise.all(daemons.map(settledState))
  const newcomers = daemons.filter((_, at) => states[at] === 'inactive')
  const managers = daemons.filter(isManager)
  const founder = managers.find((one) => !newcomers.includes(one)) ?? managers[0]
  if (newcomers.includes(founder)) await call(founder, '/swarm/init', addresses(founder))
  const { JoinTokens } = await call(founder, '/swarm')
  for (const daemon of newcomers.filter((one) => one !== founder)) {
    await call(daemon, '/swarm/join', {
      ...addresses(daemon),
      RemoteAddrs: [founder.cluster],
      JoinToken: isManager(daemon) ? JoinTokens.Manager : JoinTokens.Worker,
    }).catch(async (error) => {
      // A join that has timed out goes on in the background.
      if ((await settledState(daemon)) !== 'active') throw error
    })
  }
}

function settledState(daemon) {
  return until(`${daemon.name} to reach its swarm`, async () => {
    const { Swarm } = await call(daemon, '/info')
    return Swarm.LocalNodeState !== 'pending' && Swarm.LocalNodeState
  })
}
