// These scenes mostly wait, so Skep and its rivals play them at the same time, each on its own hosts.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { connectInside } from '../../src/worker/dataplane/ports/namespace-sockets.js'
import { eventually } from '../../test/lib/eventually.js'
import type { Host } from '../../test/lib/hosts/host.js'
import type { Hosts } from '../../test/lib/hosts/hosts.js'
import { Clients } from '../rivals/clients.js'
import {
  betweenHeartbeats,
  bringBack,
  containers,
  cutPower,
  parts,
  withCluster,
  type Note,
} from '../rivals/round.js'
import { skep } from '../rivals/skep.js'
import type { SwarmOrchestrator } from '../rivals/stacks.js'
import { swarm } from '../rivals/swarm.js'
import { playReboots } from './reboot.js'
import type { SceneGroup } from './scenes.js'

const pauseMs = 6000
const linkLossMs = 8000
const watchMs = 30_000
const poolSize = 12

export const faults: SceneGroup = {
  scenes: ['paused-proxy', 'dead-cache', 'reboot'],
  async play({ scenes, rounds, note }) {
    const inCluster = (column: 'skep' | 'swarm') =>
      withCluster({ skep, swarm }[column], parts.site.source, async (hosts, orchestrator) => {
        const stage = { hosts, orchestrator, rounds, note: note.bind(undefined, column) }
        if (scenes.includes('paused-proxy')) await pauseProxy(stage)
        if (scenes.includes('dead-cache')) await loseCache(stage)
      })
    const alone = (column: 'skep' | 'compose') => playReboots(column, rounds, note.bind(undefined, column))
    const plays = [
      ...(scenes.some((name) => name !== 'reboot') ? [inCluster('skep'), inCluster('swarm')] : []),
      ...(scenes.includes('reboot') ? [alone('skep'), alone('compose')] : []),
    ]
    // Each must remove its hosts before an error ends the process.
    await Promise.allSettled(plays)
    await Promise.all(plays)
  },
}

interface Stage {
  readonly hosts: Hosts
  readonly orchestrator: SwarmOrchestrator
  readonly rounds: number
  readonly note: Note
}

async function pauseProxy({ hosts, orchestrator, rounds, note }: Stage): Promise<void> {
  await orchestrator.deploy({ name: 'v1', replicas: 1 })
  for (let round = 0; round < rounds; round++) {
    const host = hosts.host(1 + (round % hosts.all.length))
    await eventually('the site', () => new Clients(hosts.outside, hosts.all).areServed())
    const { id } = await eventually('a proxy', async () => (await containers([host], 'site'))[0])
    const { failed, longestWaitS } = await new Clients(hosts.outside, [host]).during(async () => {
      await host.docker.ok(`pause ${id}`)
      await setTimeout(pauseMs)
      await host.docker.ok(`unpause ${id}`)
    })
    note('paused-proxy: failed requests', failed)
    note(`paused-proxy: longest wait in a pause of ${pauseMs / 1000} s`, longestWaitS)
  }
}

async function loseCache({ hosts, orchestrator, rounds, note }: Stage): Promise<void> {
  const docker = orchestrator.docker()
  const self = (await docker.ok('node inspect self --format {{.ID}}')).trim()
  const create = `service create --detach --no-resolve-image --restart-delay 0s ${orchestrator.dataFlags}`
  await docker.ok('network create --driver overlay data')
  await docker.ok(`${create} --name app --constraint node.id==${self} site`)
  await docker.ok(`${create} --name cache --constraint node.id!=${self} site`)
  const connect = () => eventually('a pool', () => openPool(hosts.host(1)))
  const findCache = () =>
    eventually('one cache', async () => {
      const lists = await Promise.all(hosts.all.map((host) => host.containersOf('cache')))
      return lists.flat().length === 1 && hosts.all.find((_, at) => lists[at]?.length === 1)
    })
  for (let round = 0; round < rounds; round++) {
    const [first, unlinked] = [await connect(), await findCache()]
    unlinked.cut('both')
    const healed = setTimeout(linkLossMs).then(() => unlinked.heal())
    const [short] = await Promise.all([watch(first, linkLossMs + 3000), healed])
    note(`dead-cache: connections of ${poolSize} that a link loss of 8 s ends`, poolSize - short.open)

    await betweenHeartbeats()
    const [second, victim] = [await connect(), await findCache()]
    const [, { open, seconds }] = await Promise.all([cutPower(victim), watch(second, watchMs)])
    note(`dead-cache: connections of ${poolSize} that hang`, open)
    note(`dead-cache: longest wait, at most ${watchMs / 1000} s`, seconds)
    await bringBack(victim, orchestrator)
    await eventually('all nodes', async () => !/Down|Unknown|Unreachable/.test(await docker.ok('node ls')))
  }
}

/** Connects the service `app` to the cache: half of the pool by the service's name, and half by the task's address. */
async function openPool(host: Host): Promise<readonly Socket[]> {
  const [app = assert.fail('the app does not run')] = await host.containersOf('app')
  const namespace = host.path(`/proc/${await host.pidOf(app)}/ns/net`)
  const pool: Socket[] = []
  for (const name of ['cache', 'tasks.cache']) {
    const address = await host.shellIn(app, `nslookup -type=a ${name}. | awk '/^Address: /{printf $2; exit}'`)
    assert.notEqual(address, '')
    for (let count = 0; count < poolSize / 2; count++) {
      const socket = connectInside(namespace, address, 8080).unref()
      // `watch` learns of an error by the socket's end.
      pool.push(socket.on('error', () => undefined))
      socket.write('GET /events HTTP/1.1\r\nHost: cache\r\n\r\n')
      await once(socket, 'data', { signal: AbortSignal.timeout(2000) })
    }
  }
  return pool
}

/** Waits until all connections have ended, or for the limit. Every second one sends, and the others only wait. */
async function watch(pool: readonly Socket[], limitMs: number) {
  const startMs = performance.now()
  const countOpen = () => pool.filter(({ destroyed }) => !destroyed).length
  for (const [at, socket] of pool.entries()) if (at % 2 === 0) socket.write('\r\n')
  while (countOpen() > 0 && performance.now() - startMs < limitMs) await setTimeout(50)
  const result = { open: countOpen(), seconds: (performance.now() - startMs) / 1000 }
  for (const socket of pool) socket.destroy()
  return result
}
