import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import fc from 'fast-check'
import { chooseMoves } from '../../../src/cli/host/patch-moves.js'
import { describeOutages } from '../../../src/cli/host/patch-outages.js'
import { findBlocker, planPatch, type PatchInput } from '../../../src/cli/host/patch-plan.js'
import type { NodeInventory } from '../../../src/cli/host/swarm.js'
import { parseSystemState, type SystemState } from '../../../src/cli/host/system-updates.js'
import type { DrainPlan } from '../../../src/routes/schema/placement.js'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { replyTo } from '../../lib/api/replies.js'
import { check, seeded } from '../../lib/properties.js'
import { member, node } from './host-fixture.js'

const boot = { release: '6.1.0-9', bootedAtMs: 100, kernels: [], requestedBy: undefined }
const system = (n: number, facts: Partial<SystemState> = {}): SystemState => ({
  updates: ['libc6'],
  keptBack: [],
  stale: [],
  boot,
  bootId: `boot${n}`,
  ...facts,
})
const three = [node(1, 'leader'), node(2, 'manager'), node(3, 'manager')]

const statusOf = (total: number, spare: number, ...problems: readonly string[][]): PatchInput['status'] => ({
  managers: { total, reachable: total, spare },
  disconnectedNodes: [],
  problems: problems.map((services) => ({ id: 'x', kind: 'service', text: 'red', remedies: [], services })),
})

describe('the plan of skep host patch', () => {
  function plan(nodes: readonly NodeInventory[], more: Partial<PatchInput> = {}) {
    const { steps, notes, obstacles, omissions } = planPatch({
      nodes,
      status: statusOf(3, 1),
      hosts: new Map(nodes.map(({ id }, at) => [id, member(at + 1)])),
      systems: new Map(nodes.map(({ id }, at) => [id, system(at + 1)])),
      waiting: new Set(),
      ownBootId: undefined,
      ...more,
    })
    return {
      order: steps.map(({ destination, mayReboot }) => destination + (mayReboot ? '' : '!')).join(' '),
      texts: steps.map(({ text }) => text),
      notes: notes.join('\n'),
      obstacles: obstacles.join('\n'),
      omissions,
    }
  }

  test("workers come first and the leader last, but an interrupted node before all, and the command's own after all", () => {
    const nodes = [...three, node(4, 'worker'), node(5, 'witness')]
    assert.equal(plan(nodes).order, 'h4 h2 h3 h1')
    assert.equal(plan(nodes, { ownBootId: 'boot4' }).order, 'h2 h3 h1 h4')
    assert.equal(
      plan(nodes.with(0, node(1, 'leader', { formerAvailability: 'active' }))).order,
      'h1 h4 h2 h3',
    )
  })

  test('a host gets only what it lacks', () => {
    const systems = new Map([
      ['id1', system(1, { updates: [] })],
      ['id4', system(4, { updates: [], stale: ['dbus', 'docker', 'skepd', 'ssh'] })],
      ['id2', system(2, { updates: [], boot: { ...boot, requestedBy: ['dbus'] } })],
      ['id3', system(3, { updates: [], stale: ['cron', 'docker'] })],
    ])
    assert.deepEqual(plan([...three, node(4, 'worker')], { systems }).texts, [
      'patch host-4: reboot for the replaced files of dbus, skepd',
      'patch host-2: reboot for dbus',
      'patch host-3: restart cron, restart Docker, reboot if necessary',
    ])
  })

  test('a manager reboots only with a spare vote, or if it is the only one', () => {
    const nodes = [node(1, 'leader'), node(2, 'manager'), node(3, 'worker')]
    assert.equal(plan(nodes, { status: statusOf(2, 0) }).order, 'h3 h2! h1!')
    assert.equal(plan(nodes, { status: statusOf(2, 1) }).order, 'h3 h2 h1')
    const alone = plan([node(1, 'leader')], { status: statusOf(1, 0) })
    assert.equal(alone.order, 'h1')
    assert.match(alone.notes, /all services are down/)
  })

  test('a problem stops it, unless a drain of the administrator or of an earlier run explains it', () => {
    const waiting = new Set(['db'])
    assert.equal(plan(three, { waiting, status: statusOf(3, 1, ['db']) }).obstacles, '')
    for (const services of [[], ['db', 'web']])
      assert.match(plan(three, { waiting, status: statusOf(3, 1, services) }).obstacles, /^red/)
    const interrupted = three.with(1, node(2, 'manager', { formerAvailability: 'active' }))
    assert.equal(plan(interrupted, { status: statusOf(3, 1, ['db']) }).obstacles, '')
  })

  test('it leaves out a host that is down or has no apt, and refuses one that is another host', () => {
    const systems = new Map([['id1', system(1)]])
    const { order, omissions } = plan(three.with(1, node(2, 'worker', { isUp: false })), { systems })
    assert.equal(order, 'h1')
    assert.match(omissions.join(), /^host-2 is down,host-3 lacks apt/)
    const hosts = new Map(three.map(({ id }) => [id, member(1)]))
    assert.match(plan(three, { hosts }).obstacles, /^host-2: h2 is another host/)
  })

  test('a refusal names the drain that an earlier run has left', () => {
    const nodes = three.with(1, node(2, 'manager', { formerAvailability: 'active' }))
    assert.match(
      plan(nodes, { systems: new Map([['id1', 'the mirror is down']]) }).obstacles,
      /mirror is down\n.*'docker node update --availability active --label-rm skep.patching host-2'/,
    )
  })

  test('a reboot waits if the swarm has changed since the plan', () => {
    const drained = node(2, 'manager', { isActive: false, formerAvailability: 'active' })
    const blocker = (nodeId: string, status: PatchInput['status'], nodes = three) =>
      findBlocker({ nodes, status }, { nodeId, mayReboot: true }, new Set())
    assert.equal(blocker('id2', statusOf(3, 1)), undefined)
    assert.equal(blocker('id2', statusOf(3, 1, ['db'])), 'red')
    assert.equal(blocker('id2', statusOf(3, 1, ['db']), three.with(1, drained)), undefined)
    assert.match(blocker('id2', statusOf(3, 0), three.with(1, drained)) ?? '', /quorum/)
    assert.equal(blocker('id3', statusOf(3, 1), three.with(1, drained)), 'another run is patching host-2')
  })
})

type DrainedTask = DrainPlan['tasks'][number]

const taskOf = (taskName: string, outcome: DrainedTask['outcome'], reason = ''): DrainedTask => ({
  taskName,
  outcome,
  reason,
  hostnames: [],
})
const drainOf = (...tasks: readonly DrainedTask[]): DrainPlan => ({
  tasks,
  moves: [
    {
      volumes: ['rows'],
      users: ['db.1', 'dump.1'],
      targets: ['b', 'c'].map((nodeId) => ({ nodeId, hostname: nodeId, replace: false })),
    },
  ],
  obstacles: [],
})
const movable = drainOf(taskOf('db.1.abc', 'move with its data'))

describe('with --move-data, a volume', () => {
  const listTargets = (drain: DrainPlan, unpatchedIds: string) =>
    chooseMoves(drain, new Set(unpatchedIds)).map(({ targets }) => targets.map(({ nodeId }) => nodeId))

  test('moves only to a patched node', () => {
    assert.deepEqual(listTargets(movable, 'b'), [['c']])
    assert.deepEqual(listTargets(movable, 'bc'), [])
  })

  test('stays if it has no running task, or its database has a standby', () => {
    assert.deepEqual(listTargets(drainOf(taskOf('db.10.abc', 'move with its data')), ''), [])
    const shared = drainOf(taskOf('db.1.abc', 'wait'), taskOf('dump.1.abc', 'move with its data'))
    assert.deepEqual(listTargets(shared, ''), [])
  })
})

describe('the plan names the outage', () => {
  const status = replyTo('GET /skep/v1/status', {
    services: [
      { serviceName: 'web', desired: 2 },
      { serviceName: 'mail', desired: 1 },
    ],
    standbys: [{ serviceName: 'pg', primary: { taskId: 'first' } }],
  }) as SwarmState
  const describeAll = (drains: readonly (DrainPlan | undefined)[], moves: DrainPlan['moves'] = []) =>
    describeOutages(
      drains.map((drain) => ({ hostname: 'a', drain, moves })),
      status,
      String,
    ).join('\n')

  test('of a service with data, and of its site', () => {
    assert.match(describeAll([movable], movable.moves), /will stop while rows moves[^\n]*$/)
    assert.match(
      describeAll([{ ...movable, outage: 'shop.test will be down.' }]),
      /db\.1\.abc will wait until the node is back\.\n  shop\.test will be down\.$/,
    )
    assert.match(describeAll([drainOf(taskOf('db.1.abc', 'move without its data'))]), /WARNING/)
  })

  test('of a task that stops, or that has no second replica', () => {
    assert.match(
      describeAll([drainOf(taskOf('once.1.a', 'stop', 'for good'))]),
      /once\.1\.a will stop: for good/,
    )
    const single = drainOf(taskOf('mail.1.a', 'move'))
    assert.match(describeAll([single]), /mail\.1\.a will restart on another node, as in an update\./)
    assert.match(describeAll([single, drainOf()]), /will restart .* again if that node is drained later/)
    assert.equal(describeAll([drainOf(taskOf('web.1.a', 'move'))]), '')
  })

  test('of each switch to a standby', () => {
    const primary = drainOf(taskOf('pg.1.first', 'wait', 'switch'))
    const standby = drainOf(taskOf('pg.2.second', 'wait', 'no switch'))
    assert.match(describeAll([primary, standby]), /: switch\n[^]*pg\.2\.second will be the primary by then/)
    assert.match(describeAll([standby, primary]), /: no switch\n[^]*: switch$/)
  })

  test('of a node that no other can relieve', () => {
    assert.match(describeAll([undefined]), /its services are down/)
  })
})

describe("a host's reply about its updates", () => {
  const facts = {
    updates: 'libc6 docker.io libc6',
    keptBack: '',
    stale: 'getty@tty1 tmux:12',
    release: '6.1.0-9',
    bootedAt: '100',
    kernels: '90/vmlinuz-6.1.0-9',
    isRebootRequired: 'true',
    requestedBy: '',
    bootId: '0f8fad5b-d9cb-469f-a165-70867728950e',
  }
  const parse = (more = {}) =>
    parseSystemState(
      Object.entries({ ...facts, ...more })
        .map((entry) => entry.join('='))
        .join('\n'),
    )

  test('is read in its units', () => {
    assert.deepEqual(parse(), {
      ...system(1, {
        updates: ['docker.io', 'libc6'],
        bootId: facts.bootId,
        stale: ['getty@tty1', 'tmux:12'],
      }),
      boot: {
        ...boot,
        bootedAtMs: 100_000,
        kernels: [{ release: '6.1.0-9', installedAtMs: 90_000 }],
        requestedBy: [],
      },
    })
  })

  test(seeded('cannot bring control characters or shell syntax into a plan'), () => {
    const texts = [fc.constantFrom(...Object.keys(facts)), fc.string({ unit: 'binary-ascii' })] as const
    check(
      fc.property(...texts, (name, value) => {
        try {
          return !/[\\$`;'|]/.test(JSON.stringify(parse({ [name]: value })))
        } catch (error) {
          return String(error).includes('malformed')
        }
      }),
    )
  })
})
