// Each state of a release meets each event, in both update orders.
import assert from 'node:assert/strict'
import { hasFailed, hasPlacementError } from '../../../src/model/tasks/task-predicates.js'
import type { Task } from '../../../src/model/objects.js'
import { isRollback } from '../../../src/model/services/update-state.js'
import type { Shop } from './shop.js'
import { volume, working, type Release } from './stack.js'

/** The expected result of the event, without a command. Unless only the newest version serves, the status has one problem. */
export interface Outcome {
  readonly serves: readonly number[]
  /** The replicas that may be down until a person acts, because the failed release has started in their slots. */
  readonly loses?: { readonly web?: number; readonly store?: number }
}

export interface State extends Outcome {
  /** The user deploys these, each when the one before has reached the state. */
  readonly releases: readonly Release[]
  readonly isReached: (shop: Shop) => boolean
  /** How often to ask `isReached`, for a state that passes quickly. */
  readonly everyMs?: number
  /** The events that change the outcome. */
  readonly after?: Readonly<Record<string, Outcome>>
}

const crashes = { behaviour: { 'skep.sim.exit': '1@2s' } }
const cannotStart = { behaviour: { 'skep.sim.start': 'fail' } }
const cannotPull = { behaviour: { 'skep.sim.pull': 'fail' } }
const fitsNowhere = { constraint: 'node.hostname==typo' }

const runs = (image: string) => (shop: Shop) => shop.running(image).length > 0
const updateIs = (name: string, state: string) => (shop: Shop) =>
  shop.service(name).updateStatus?.state === state
const someTask = (test: (task: Task) => boolean) => (shop: Shop) => shop.manager.view.tasks.list().some(test)
const webIsPaused = updateIs('shop_web', 'paused')

export const states: Readonly<Record<string, State>> = {
  'a running migration': {
    releases: [working(2)],
    isReached: runs('migrate:2'),
    serves: [2],
    // The migration's restart policy forbids a second attempt.
    after: { 'a reboot': { serves: [1] } },
  },
  'a rolling update': {
    releases: [working(2)],
    isReached: runs('web:2'),
    serves: [2],
    // As in Docker, a new task that ends within its monitor period pauses the update.
    after: { 'a reboot': { serves: [1, 2] } },
  },
  'a failed migration': {
    releases: [{ ...working(2), migrate: crashes }],
    isReached: someTask(hasFailed),
    serves: [1],
  },
  'a missing image': {
    releases: [{ version: 2, web: cannotPull, store: cannotPull }],
    isReached: someTask(hasFailed),
    serves: [1],
  },
  'a mistyped user': {
    releases: [{ version: 2, web: cannotStart, store: cannotStart }],
    isReached: someTask(hasFailed),
    serves: [1],
  },
  'a mistyped constraint': {
    releases: [{ version: 2, web: fitsNowhere, store: fitsNowhere }],
    isReached: someTask(hasPlacementError),
    serves: [1],
  },
  'an image that is about to crash': {
    // With a short delay, the update takes the next slot before the leader knows that the new task's node is lost.
    releases: [{ version: 2, web: { ...crashes, delaySeconds: 30 } }],
    isReached: runs('web:2'),
    serves: [1],
    loses: { web: 1 },
  },
  'a paused update': {
    releases: [{ version: 2, web: crashes }],
    isReached: webIsPaused,
    serves: [1],
    loses: { web: 1 },
  },
  'a paused change of the port': {
    releases: [{ version: 2, web: { ...crashes, port: 3000 } }],
    isReached: webIsPaused,
    serves: [1],
    loses: { web: 1 },
  },
  'two bad releases': {
    releases: [2, 3].map((version) => ({ version, web: crashes })),
    isReached: webIsPaused,
    serves: [1],
    loses: { web: 1 },
  },
  'an automatic rollback': {
    releases: [{ version: 2, web: { ...crashes, onFailure: 'rollback' } }],
    // With start-first, the rollback replaces nothing and ends at once.
    isReached: (shop) => isRollback(shop.service('shop_web')),
    everyMs: 10,
    serves: [1],
  },
  'a crash on the data': {
    releases: [{ version: 2, store: crashes }],
    isReached: updateIs('shop_store', 'paused'),
    serves: [1],
    loses: { store: 1 },
  },
  'a deployment that stays open': {
    releases: [{ ...working(2), web: { onFailure: 'rollback' }, staysOpen: true }],
    isReached: (shop) => ['shop_web', 'shop_store'].every((name) => updateIs(name, 'completed')(shop)),
    serves: [2],
  },
}

/** The release of a colleague. It must serve in the end, whatever state it meets. */
export const rival = working(9)

export const events: Readonly<Record<string, (shop: Shop, state: State) => unknown>> = {
  // The crash of a new container is one of the states.
  'a crash'({ cluster }) {
    for (const { engine } of cluster.machines)
      for (const container of engine.containers())
        if (container.state === 'running' && container.spec.image.endsWith(':1'))
          engine.remove(container, { force: true, volumes: false })
  },
  async 'a reboot'({ cluster }) {
    for (const machine of cluster.machines) machine.losePower()
    await Promise.all(cluster.machines.map((machine) => cluster.start(machine)))
  },
  async 'a drain'(shop) {
    const { membership, engine } = shop.other
    await shop.operator.updateNode(membership?.identity.nodeId ?? '', { Availability: 'drain' })
    await shop.until('an empty node', () => engine.containers().every(({ state }) => state !== 'running'))
  },
  'a lost node': (shop) => shop.other.losePower(),
  'a scale': (shop) => shop.update('shop_web', { Mode: { Replicated: { Replicas: (shop.replicas += 2) } } }),
  async 'an election'(shop) {
    const leader = shop.cluster.leader ?? assert.fail('no leader')
    leader.kill()
    await shop.until('a new leader', () => true)
    await shop.cluster.start(leader)
  },
  // No command watches any deployment here. So the swarm notices only that the user runs it again.
  'a killed command': (shop) => shop.deploy(shop.release),
  'a rival deployment': (shop) => shop.deploy(rival),
  async 'a move'(shop) {
    await shop.finishMove(
      await shop.manager.control.moveVolume({ name: volume, to: shop.other.name, replace: true }),
    )
  },
  async 'a backup'(shop, { loses }) {
    assert.ok((await shop.backUp()) || loses?.store, shop.backupJob?.failure?.error)
  },
  async 'a restore'(shop) {
    const { id: replica, repository } = shop.backupJob ?? assert.fail('no backup')
    const { id, time } = shop.bucket.published(repository).at(-1) ?? assert.fail('no snapshot')
    const snapshot = { repository, id, atMs: Date.parse(time), bytes: 0 }
    await shop.finishMove(
      await shop.manager.control.restoreVolume({ names: [volume], as: '', node: '', replica, snapshot }),
    )
  },
  async 'a failover'(shop) {
    const { dataNode } = shop
    dataNode.losePower()
    await shop.until('the failover', () => shop.dataNode !== dataNode)
  },
  'a rollback': (shop) => shop.rollBack(),
}

/** The events that a user asks for to get new containers, and that must change no release. */
export const actions: typeof events = {
  async 'a stop, a backup and a start'(shop) {
    const { cluster } = shop
    await shop.manager.control.operateStack({ name: 'shop', action: 'stop' })
    const isIdle = () =>
      cluster.machines.every(({ engine }) => engine.containers().every(({ state }) => state !== 'running'))
    await shop.lastingly('no container and no problem', () => isIdle() && cluster.problems().length === 0)
    assert.ok(await shop.backUp(), shop.backupJob?.failure?.error)
    assert.ok(isIdle())
    await shop.manager.control.operateStack({ name: 'shop', action: 'start' })
  },
  'a restart': (shop) => shop.manager.control.operateStack({ name: 'shop', action: 'restart' }),
}
