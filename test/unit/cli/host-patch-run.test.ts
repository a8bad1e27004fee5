// Runs `skep host patch` on a model of three managers and their hosts. `e2e/hosts/patch` patches real ones.
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { Drain } from '../../../src/cli/drain/drain.js'
import { env } from '../../../src/cli/env.js'
import { HostPatcher } from '../../../src/cli/host/patch.js'
import { ConnectionLostError, SshHost } from '../../../src/cli/host/ssh-host.js'
import { DaemonClient } from '../../../src/client/daemon-client.js'
import { patchLabel } from '../../../src/model/nodes/patch-label.js'
import { sshLabel } from '../../../src/model/nodes/ssh-destination.js'
import type { NodeSpec } from '../../../src/model/spec/index.js'
import type { DrainPlan } from '../../../src/routes/schema/placement.js'
import { replyTo } from '../../lib/api/replies.js'
import { member } from './host-fixture.js'

const durationsMs = { drain: 10_000, reboot: 30_000, start: 20_000 }
const options = { yes: true, dryRun: false, format: 'text', moveData: false, timeoutMs: 120_000 } as const

/** Each server has a volume that could move to both others. */
function planDrain(id: string): DrainPlan {
  const targets = ['id1', 'id2', 'id3']
    .filter((other) => other !== id)
    .map((nodeId) => ({ nodeId, hostname: nodeId, replace: false }))
  return {
    tasks: [{ taskName: 'db.1.a', outcome: 'move with its data', reason: '', hostnames: [] }],
    moves: [{ volumes: ['rows'], users: ['db.1'], targets }],
    obstacles: [],
  }
}

const formatFacts = (facts: object) =>
  Object.entries(facts)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('')

/** A manager with an update of libc6, which asks for no reboot. Its tasks take time to stop, and to start again. */
class Server {
  readonly number: number
  readonly name: string
  readonly events: string[]
  spec: NodeSpec
  hasUpdate = true
  /** The programs that run replaced files. */
  stale: readonly string[] = []
  staleAfterUpdate = ['dbus', 'docker', 'skepd', 'ssh']
  /** The programs that a restart does not renew. */
  stubborn: readonly string[] = []
  isLocked = false
  boots = 0
  downUntilMs = 0
  tasksStopAtMs = Infinity
  tasksReturnAtMs = 0
  startMs = durationsMs.start
  /** Runs after each event, such as `drain`. */
  onEvent: (event: string) => void = () => undefined
  /** Runs before each script, and may fail it. */
  onScript: (script: string) => void = () => undefined

  constructor(number: number, events: string[]) {
    this.number = number
    this.name = `h${number}`
    this.events = events
    this.spec = { Role: 'manager', Availability: 'active', Labels: { [sshLabel]: this.name } }
  }

  get isUp(): boolean {
    return env.monotonicMs() >= this.downUntilMs
  }

  get hasTasks(): boolean {
    return env.monotonicMs() < this.tasksStopAtMs
  }

  get isServing(): boolean {
    return env.monotonicMs() >= this.tasksReturnAtMs
  }

  get node(): object {
    return {
      ID: `id${this.number}`,
      Spec: this.spec,
      Description: { Hostname: this.name },
      Status: { State: this.isUp ? 'ready' : 'down' },
      ManagerStatus: { Leader: this.number === 1, Reachability: this.isUp ? 'reachable' : 'unreachable' },
    }
  }

  setSpec(spec: NodeSpec): void {
    const before = this.spec.Availability
    this.spec = spec
    if (spec.Availability === before) return
    this.#note(`${spec.Availability}${this.isUp ? '' : ' while down'}`)
    if (spec.Availability === 'drain') {
      this.tasksStopAtMs = env.monotonicMs() + durationsMs.drain
      this.tasksReturnAtMs = Infinity
    } else if (before === 'drain') this.tasksReturnAtMs = env.monotonicMs() + this.startMs
  }

  /** Returns the output of one of the command's scripts. */
  run(script: string): string {
    this.onScript(script)
    const bootId = `${this.number}${this.boots}`.padStart(36, '0')
    if (script.includes('systemctl reboot')) {
      if (!script.includes(bootId)) return this.isUp ? 'rebooted' : ''
      this.#note(this.hasTasks ? 'reboot with tasks' : 'reboot')
      this.boots++
      this.stale = []
      this.downUntilMs = env.monotonicMs() + durationsMs.reboot
    } else if (script.includes('apt_get $upgrade')) {
      this.#note('update')
      this.hasUpdate = false
      this.stale = this.staleAfterUpdate
    }
    for (const [, name] of script.matchAll(/try-restart (\w+)/g)) {
      this.#note(`restart ${name}`)
      this.stale = this.stale.filter((other) => other !== name || this.stubborn.includes(other))
    }
    const system = {
      updates: this.hasUpdate ? 'libc6' : '',
      isRebootRequired: '',
      keptBack: '',
      stale: this.stale.join(' '),
      kernels: '',
      requestedBy: '',
      bootedAt: 0,
      state: this.isLocked ? 'locked' : 'active',
    }
    return formatFacts({ ...member(this.number), sudo: 'needless', ...system, bootId })
  }

  #note(event: string): void {
    this.events.push(`${this.name} ${event}`)
    this.onEvent(event)
  }
}

function describeStatus(servers: readonly Server[]): object {
  const reachable = servers.filter(({ isUp }) => isUp).length
  return {
    managers: { total: servers.length, reachable, spare: reachable - 2 },
    problems: servers.flatMap(({ name, isServing }) =>
      isServing ? [] : { kind: 'service', text: `the database of ${name} does not run`, services: ['db'] },
    ),
  }
}

function reply(servers: readonly Server[], url: string, json: NodeSpec): unknown {
  const [path = ''] = url.split('?')
  const named = () => servers.find(({ number }) => url.includes(`id${number}`)) ?? assert.fail(url)
  if (path === '/skep/v1/status') return replyTo('GET /skep/v1/status', describeStatus(servers))
  if (path === '/skep/v1/rebalance') return replyTo('POST /skep/v1/rebalance', {})
  if (path === '/swarm/unlockkey') return { UnlockKey: '' }
  if (path === '/services') return []
  if (path === '/tasks')
    return replyTo('GET /tasks', named().hasTasks ? [{ Status: { State: 'running' } }] : [])
  if (path === '/nodes')
    return replyTo(
      'GET /nodes',
      servers.map(({ node }) => node),
    )
  if (path.endsWith('/drain/plan')) {
    return replyTo(
      'POST /skep/v1/nodes/{id}/drain/plan',
      url.includes('moveData') ? planDrain(`id${named().number}`) : {},
    )
  }
  if (path.endsWith('/update')) return named().setSpec(json)
  return replyTo('GET /nodes/{id}', named().node)
}

function setUp(t: TestContext) {
  const events: string[] = []
  const servers = [new Server(1, events), new Server(2, events), new Server(3, events)] as const
  let nowMs = 0
  t.mock.method(env, 'monotonicMs', () => nowMs)
  t.mock.method(env, 'after', (delayMs: number, wake: () => void) => {
    nowMs += delayMs
    const turn = setImmediate(wake)
    return () => clearImmediate(turn)
  })

  function run(this: SshHost, script: string): string {
    return (servers.find(({ name }) => name === this.destination) ?? assert.fail()).run(script)
  }
  for (const method of ['run', 'runAsUser'] as const)
    t.mock.method(SshHost.prototype, method, async function (this: SshHost, script: string) {
      return run.call(this, script)
    })
  t.mock.method(SshHost.prototype, 'follow', function (this: SshHost, script: string) {
    return Readable.from([run.call(this, script)])
  })
  t.mock.method(SshHost.prototype, 'logOut', async () => undefined)

  const manager = new DaemonClient('unix:///unused.sock')
  t.mock.method(manager, 'json', async (_method: string, url: string, { json = {} }: { json?: NodeSpec }) =>
    reply(servers, url, json),
  )
  const lines: string[] = []
  for (const method of ['log', 'error'] as const)
    t.mock.method(console, method, (line: string) => lines.push(line))
  return {
    servers,
    events,
    lines,
    patch: (moveData = false) => new HostPatcher(manager, { ...options, moveData }).run(),
  }
}

const stepsOf = (name: string) => ['update', 'drain', 'reboot', 'active'].map((step) => `${name} ${step}`)

test('patch day drains and reboots one server after the other, and ends when all services are back', async (t) => {
  const { servers, events, patch } = setUp(t)
  await patch()
  assert.deepEqual(events, ['h2', 'h3', 'h1'].flatMap(stepsOf))
  assert.ok(servers.every(({ isServing }) => isServing))
})

test('patch day moves data only to patched servers, and as its plan says', async (t) => {
  const { events, lines, patch } = setUp(t)
  t.mock.method(
    Drain.prototype,
    'moveData',
    async (id: string, choose: (plan: DrainPlan) => DrainPlan['moves']) => {
      for (const { targets } of choose(planDrain(id)))
        events.push(`move to ${targets.map(({ nodeId }) => nodeId).join()}`)
    },
  )
  await patch(true)
  assert.deepEqual(events, [
    ...stepsOf('h2'),
    ...stepsOf('h3').toSpliced(1, 0, 'move to id2'),
    ...stepsOf('h1').toSpliced(1, 0, 'move to id2,id3'),
  ])
  assert.match(
    lines.join('\n'),
    /h2 is drained:\n.* will wait until[^]*h3 is drained:\n.* while rows moves[^]*h1 is drained:\n.* while rows moves/,
  )
})

test('patch day touches no further server while the services of the last one are not back', async (t) => {
  const { servers, events, patch } = setUp(t)
  servers[1].startMs = Infinity
  await assert.rejects(patch(), /^Error: h2: the database of h2 does not run[^]*The patching has stopped/)
  assert.deepEqual(events, stepsOf('h2'))
})

test('patch day drains no manager while another one is down', async (t) => {
  const { servers, events, patch } = setUp(t)
  servers[1].onEvent = () => (servers[2].downUntilMs = Infinity)
  await assert.rejects(patch(), /h2: the swarm would lose its quorum/)
  assert.deepEqual(events, ['h2 update'])
})

test('patch day ends the drain without a reboot if another manager goes down meanwhile', async (t) => {
  const { servers, events, patch } = setUp(t)
  t.mock.getter(servers[2], 'isUp', () => !events.includes('h2 drain'))
  await assert.rejects(patch(), /h2: the swarm would lose its quorum/)
  assert.deepEqual(events, ['h2 update', 'h2 drain', 'h2 active'])
})

test('patch day leaves a paused server paused', async (t) => {
  const { servers, patch } = setUp(t)
  servers[1].spec = { ...servers[1].spec, Availability: 'pause' }
  await patch()
  assert.deepEqual(
    servers.map(({ spec, boots }) => [spec.Availability, boots]),
    [
      ['active', 1],
      ['pause', 1],
      ['active', 1],
    ],
  )
})

test('patch day restarts what it can, and reboots only for what still runs replaced files', async (t) => {
  const { servers, events, patch } = setUp(t)
  servers[1].staleAfterUpdate = ['ssh']
  servers[2].staleAfterUpdate = ['containerd']
  servers[0].staleAfterUpdate = ['cron']
  servers[0].stubborn = ['cron']
  await patch()
  assert.deepEqual(events, [
    ...['update', 'restart ssh'].map((event) => `h2 ${event}`),
    ...['update', 'drain', 'restart containerd', 'restart docker', 'active'].map((event) => `h3 ${event}`),
    ...['update', 'restart cron', 'drain', 'reboot', 'active'].map((event) => `h1 ${event}`),
  ])
})

test('patch day does not call a server patched that still runs replaced files, or lacks an update', async (t) => {
  const { servers, lines, patch } = setUp(t)
  servers[1].onEvent = (event) => event === 'active' && (servers[1].stale = ['dbus'])
  servers[2].onEvent = (event) => event === 'active' && (servers[2].hasUpdate = true)
  await assert.rejects(patch(), /h2 still needs a reboot for the replaced files of dbus.*\n.*h3 still lacks/)
  assert.doesNotMatch(lines.join('\n'), /Patched/)
})

function assertRestored({ spec, isServing }: Server, availability = 'active'): void {
  assert.deepEqual([spec.Availability, spec.Labels?.[patchLabel], isServing], [availability, undefined, true])
}

for (const [what, error] of [
  ['the reboot is refused', new Error('Operation inhibited')],
  ['ssh no longer reaches the server', new ConnectionLostError('Connection refused')],
] as const) {
  for (const Availability of ['active', 'pause'] as const) {
    test(`patch day sets the server back to ${Availability} if ${what}`, async (t) => {
      const { servers, patch } = setUp(t)
      servers[1].spec = { ...servers[1].spec, Availability }
      servers[1].onScript = (script) => {
        if (script.includes('systemctl reboot')) throw error
      }
      await assert.rejects(patch(), new RegExp(error.message))
      assertRestored(servers[1], Availability)
    })
  }
}

for (const [signal, moment, expected] of [
  ['SIGINT', 'drain', ['h2 update', 'h2 drain', 'h2 active']],
  ['SIGHUP', 'reboot', stepsOf('h2')],
] as const) {
  test(`after ${signal} during the ${moment}, patch day brings the server back, and stops`, async (t) => {
    const { servers, events, patch } = setUp(t)
    const listeners = process.listeners(signal)
    servers[1].onEvent = (event) => event === moment && process.emit(signal, signal)
    await assert.rejects(patch(), new RegExp(`interrupted by ${signal}`))
    assert.deepEqual(events, expected)
    assertRestored(servers[1])
    assert.deepEqual(process.listeners(signal), listeners)
  })
}

function leaveDrained(server: Server): void {
  server.setSpec({
    ...server.spec,
    Availability: 'drain',
    Labels: { ...server.spec.Labels, [patchLabel]: 'active' },
  })
}

test('patch day ends the drain of an earlier run, even if the update fails', async (t) => {
  const { servers, patch } = setUp(t)
  leaveDrained(servers[0])
  servers[0].onScript = (script) => assert.ok(!script.includes('apt_get $upgrade'), 'the disk is full')
  await assert.rejects(patch(), /the disk is full/)
  assertRestored(servers[0])
})

test('patch day does not wait for a manager that an earlier run has left locked', async (t) => {
  const { servers, patch } = setUp(t)
  leaveDrained(servers[1])
  Object.assign(servers[1], { isLocked: true, downUntilMs: Infinity })
  await assert.rejects(patch(), /h2: it is a locked manager. Run `docker swarm unlock` there/)
  assert.equal(env.monotonicMs(), 0)
})
