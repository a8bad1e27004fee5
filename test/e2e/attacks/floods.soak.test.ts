import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import type { WebSocket } from 'ws'
import { Attacker, closed, stolenCredentials } from '../../lib/attacks/attacker.js'
import { callBytes, callPreface } from '../../lib/fakes/calls.js'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { evilHello as hello, floods } from '../../lib/attacks/floods.js'
import { needs } from '../../lib/needs.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import { seeds } from '../../sim/seeds.js'

const paths = ['/session', '/tunnel', '/raft', '/relay', '/none']
const calls = ['probe', 'root-ca', 'certificate', 'join-raft', 'write', 'attach-network', 'none']
/** A file descriptor limit that is low enough for a hundred anonymous clients to exhaust it. */
const openFiles = 200
const withFewFiles = (command: string, ...args: string[]): [string, string[]] => [
  'sh',
  ['-c', `ulimit -n ${openFiles} && exec "$@"`, 'sh', command, ...args],
]

const floodMs = 1000
const floodKinds = Object.entries(floods)
/** `npm run soak` has one seed for each flood. */
const played = seeds(1, floodKinds.length)
const longest = 64 * 1024 * 1024

interface Json {
  readonly ID: string
  readonly Status: { readonly State: string }
  readonly Description: { readonly Hostname: string }
}

/** Clients that use both managers throughout the attack. */
class Clients {
  readonly #managers: readonly ClusterNode[]
  readonly #working: Promise<void>[]
  #isOver = false
  responses = 0

  constructor(managers: readonly ClusterNode[]) {
    this.#managers = managers
    this.#working = managers.map((manager) => this.#work(manager))
  }

  /** Stops the clients. Rejects if any of their requests failed. */
  async stop(): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#working)
  }

  async #work({ name, skepd }: ClusterNode): Promise<void> {
    for (let turn = 0; !this.#isOver; turn++) {
      const config = { Name: `${name}-${process.hrtime.bigint()}`, Data: 'AA==' }
      const written = await skepd.request('POST', '/configs/create', { body: config })
      assert.equal(written.status, 201, written.text)
      const nodes = (await skepd.request('GET', '/nodes')).json() as Json[]
      const honest = nodes.filter(({ Description }) => Description.Hostname?.startsWith('node-'))
      assert.deepEqual(
        honest.map(({ Status }) => Status.State),
        ['ready', 'ready', 'ready'],
      )
      this.responses += this.#managers.length
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }
}

describe('a swarm under attack keeps working', { skip: needs('cli') }, () => {
  let cluster: TestCluster
  let clients: Clients
  let tasks: string
  const attackers = new Map<string, readonly Attacker[]>()
  const all = () => [...attackers.values()].flat()

  before(async () => {
    const sites = [1, 2, 3].map((number) => ({ address: `127.0.0.${number}`, wrap: withFewFiles }))
    cluster = await TestCluster.start(sites)
    await cluster.init()
    await cluster.join(2, 'manager')
    await cluster.join(3, 'worker', 2)
    const managers = [cluster.node(1), cluster.node(2)]
    await cluster.node(1).docker.ok('service create -d --name web --replicas 4 busybox')
    await eventually('the tasks to run', async () => {
      tasks = await runningTasks()
      return tasks.split('\n').length === 4
    })
    const addresses = managers.map(({ address }) => ({ host: address, port: cluster.port }))
    const stolen = { worker: await steal('worker'), witness: await steal('manager', true) }
    attackers.set(
      'stranger',
      addresses.map((address) => new Attacker(address)),
    )
    for (const [role, credentials] of Object.entries(stolen))
      attackers.set(
        role,
        addresses.map((address) => new Attacker(address, credentials)),
      )
    clients = new Clients(managers)
  })

  after(async () => {
    for (const attacker of all()) attacker.release()
    await cluster?.stop()
  })

  const firstManager = () => ({ host: cluster.node(1).address, port: cluster.port })

  async function steal(role: 'worker' | 'manager', witness?: true) {
    return stolenCredentials({
      address: firstManager(),
      token: await cluster.token(role),
      availability: 'drain',
      state: { listenAddr: '127.0.0.1:0' },
      ...(witness && { witness }),
    })
  }

  async function runningTasks(): Promise<string> {
    return (await cluster.node(1).docker.ok('service ps web -q --filter desired-state=running')).trim()
  }

  const byAll = (run: (attacker: Attacker) => Promise<unknown>) => async () => {
    await Promise.all(all().map(run))
  }

  test(
    'connections that are held open',
    byAll(async (attacker) => {
      for (let more = 0; more < 20; more++) {
        attacker.hold()
        attacker.hold('\u0016\u0003\u0001')
        attacker.holdTls()
        attacker.holdTls(Buffer.concat([callPreface(), callBytes('certificate', '{').subarray(0, -1)]))
      }
      await Promise.all(paths.map((path) => attacker.open(path)))
    }),
  )

  test(
    'messages that are too long',
    byAll(async (attacker) => {
      const socket = await attacker.open('/session')
      socket?.send('x'.repeat(longest))
      if (socket !== undefined) await closed(socket)
      const long = Buffer.alloc(9 * 1024 * 1024, 0x20)
      await attacker.call('write', long)
    }),
  )

  for (const seed of played) {
    const random = seededRandom(seed)
    test(
      `random messages: seed ${seed}`,
      byAll(async (attacker) => {
        for (const path of paths) {
          const socket = await attacker.open(path)
          if (socket === undefined) continue
          for (let more = 0; more < 20; more++) socket.send(garbage(random))
          socket.terminate()
        }
        for (const name of calls) {
          await attacker.call(name, garbage(random))
        }
      }),
    )
  }

  /** Counts the writes that the leader commits for one client within `ms`. */
  async function countWrites(ms: number): Promise<number> {
    const { skepd } = cluster.node(1)
    let count = 0
    for (const untilMs = performance.now() + ms; performance.now() < untilMs; count++) {
      const body = { Name: `count-${process.hrtime.bigint()}`, Data: 'AA==' }
      assert.equal((await skepd.request('POST', '/configs/create', { body })).status, 201)
    }
    return count
  }

  // The speed is only printed, because it depends on the machine's load. Unit tests check the budget of a session.
  for (const seed of played) {
    const [name, flood] = floodKinds[(seed - 1) % floodKinds.length] ?? assert.fail()
    test(`the leader keeps writing under a flood of ${name}`, async (t) => {
      // Attack as a new node, whose rate limit is not used up yet.
      const attacker = new Attacker(firstManager(), await steal('worker'))
      t.after(() => attacker.release())
      for (const other of all()) other.release()
      const calm = await countWrites(floodMs)
      const stop = new AbortController()
      const flooding = flood(attacker, stop.signal)
      const attacked = await countWrites(floodMs).finally(() => stop.abort())
      await flooding
      t.diagnostic(`${name}: ${attacked} writes instead of ${calm}, ${Math.round((100 * attacked) / calm)}%`)
    })
  }

  test('a session that sends too much', async () => {
    for (const attacker of attackers.get('worker') ?? []) {
      const socket = await attacker.open('/session')
      assert.ok(socket)
      socket.send(JSON.stringify(hello))
      await flood(socket, JSON.stringify({ type: 'heartbeat' }), 600)
      const status = { state: 512, timestampMs: 0, message: 'x'.repeat(4000) }
      const updates = Array.from({ length: 100 }, (_, index) => ({ taskId: `t${index}`, status }))
      await flood(socket, JSON.stringify({ type: 'status', report: 1, updates }), 10)
      socket.terminate()
    }
  })

  test('clients were not affected, and no connection is left', async () => {
    await clients.stop()
    assert.ok(clients.responses > 10)
    assert.equal(await runningTasks(), tasks)
    for (const attacker of all()) attacker.release()
    for (const { skepd } of cluster.nodes)
      await eventually('the connections to be gone', () => readdirSync(`/proc/${skepd.pid}/fd`).length < 100)
  })
})

/** Sends messages without reading. Resolves when all are sent, or the connection has closed. */
async function flood(socket: WebSocket, message: string, count: number): Promise<void> {
  socket.pause()
  for (let sent = 1; sent < count; sent++) socket.send(message, () => undefined)
  await new Promise((resolve) => socket.send(message, resolve))
  socket.resume()
}

/** Returns random bytes, or JSON that is almost valid. */
function garbage(random: () => number): string | Buffer {
  const pick = <T>(choices: readonly T[]) => choices[Math.floor(random() * choices.length)] as T
  const length = Math.floor(random() * 300)
  const bytes = Buffer.from(Array.from({ length }, () => Math.floor(random() * 256)))
  const value = pick<unknown>([1e300, -1, null, {}, [], '\ud800', bytes.toString('latin1'), true])
  const type = pick(['hello', 'status', 'description', 'heartbeat', 'network-ack', 'log-end', 'leave', 'x'])
  return pick<string | Buffer>([
    bytes,
    bytes.toString('latin1'),
    '['.repeat(100_000),
    JSON.stringify({ ...hello, type, [pick(['protocol', 'description', 'updates', 'report'])]: value }),
  ])
}
