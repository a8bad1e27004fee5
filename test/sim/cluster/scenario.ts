import assert from 'node:assert/strict'
import { haveAccidents } from './accidents.js'
import type { Build } from './builds.js'
import { deployBuiltImages } from './built-images.js'
import type { Cluster } from './cluster.js'
import { unfinishedWork } from './convergence.js'
import { DiscoverySockets } from './discovery.js'
import { SimulatedStorage } from './csi-storage.js'
import { faults } from './faults.js'
import { Honesty } from './honesty.js'
import { Invariants } from './invariants.js'
import type { Machine } from './machine.js'
import { Operator } from './operator.js'
import { obstacles } from './planned-stops.js'
import { checkUsage, readUsage } from './usage.js'
import { pause } from './world.js'

/** Two releases. A swarm may start on the old one, and upgrade its machines one by one. */
export interface Builds {
  readonly old: Build
  readonly current: Build
}

/** The nodes that join the first manager. */
const layouts = [
  ['manager', 'manager', 'worker'],
  ['manager', 'manager'],
  ['manager', 'witness', 'worker'],
  ['manager', 'witness'],
  ['worker'],
] as const

const rounds = 6
const maxMachines = 6
/** Longer than the retries of certificates, and than the hold after a mass failure. */
const convergenceMs = 300_000
/** Long enough for an update to stop a task if nothing holds it back. */
const obstacleMs = 3000
const dayMs = 24 * 3600_000

/** One random history: a swarm is set up, then changed under faults, and must converge in the end. */
export class Scenario {
  readonly #cluster: Cluster
  readonly #builds: Builds
  readonly #invariants: Invariants
  readonly #honesty: Honesty
  readonly #operator: Operator
  readonly #discovery: DiscoverySockets
  readonly #usesTimers: boolean

  /** @param usesTimers adds a cron job, and updates that miss their deadline. */
  constructor(cluster: Cluster, builds: Builds, usesTimers: boolean, hasCsi = false) {
    this.#usesTimers = usesTimers
    if (hasCsi) cluster.storage = new SimulatedStorage(cluster.world)
    this.#cluster = cluster
    this.#builds = builds
    this.#invariants = new Invariants(cluster)
    this.#honesty = new Honesty(cluster)
    this.#operator = new Operator(cluster, this.#invariants)
    this.#discovery = new DiscoverySockets(cluster)
  }

  async play(): Promise<void> {
    const { chance } = this.#cluster.world
    const operator = this.#operator
    const build = chance.perMille(300) ? this.#builds.old : this.#builds.current
    await operator.init(build)
    for (const role of chance.pick(layouts))
      assert.ok(await operator.join(build, role), `a ${role} cannot join`)
    await Promise.all([operator.deployWeb(), operator.deployDatabase()])
    if (this.#usesTimers) await operator.deployBackup()
    if (this.#cluster.storage) await operator.deployWriter()
    for (let round = 0; round < rounds; round++) {
      const kind = chance.below(20)
      await (kind === 0 ? this.#leave() : kind === 1 ? this.#missRotation() : this.#changeUnderFaults())
    }
    await this.#converge()
    await this.#releaseAgainstObstacle()
    if (!this.#usesTimers) await haveAccidents(this.#cluster, this.#invariants, () => this.#converge())
    const checkRead = this.#invariants.beginRead()
    for (const { view } of this.#cluster.managers) checkRead(view)
    await this.#discovery.checkAtRest()
    await checkUsage(this.#cluster)
    await operator.repeatDeployments()
    await (this.#usesTimers
      ? this.#honesty.neglect()
      : deployBuiltImages(this.#cluster, () => this.#converge()))
  }

  /** A user deploys or drains while all machines, or some, cannot prepare tasks. Then the obstacle goes away. */
  async #releaseAgainstObstacle(): Promise<void> {
    const [cluster, operator] = [this.#cluster, this.#operator]
    const { world, machines } = cluster
    const [name, raise] = world.chance.pick(Object.entries(obstacles))
    const share = world.chance.pick([500, 1000])
    const ends = machines.filter(() => world.chance.perMille(share)).map((machine) => raise(cluster, machine))
    world.trace('fault', `${name} at ${ends.length} machines`)
    world.count(name)
    const drained = world.chance.pick(machines).membership?.identity.nodeId ?? ''
    const release = () =>
      Promise.all([
        operator.deployWeb(),
        operator.deployDatabase(),
        cluster.storage && operator.deployWriter(),
      ])
    await this.#changeUnderFaults([
      release,
      release,
      () => operator.updateNode(drained, { Availability: 'drain' }),
    ])
    await pause(world, obstacleMs)
    for (const end of ends) end()
    await this.#converge(() => operator.repairFailedRelease())
  }

  /** A user changes something while clients write, and up to two faults begin at about the same time. */
  async #changeUnderFaults(changes = this.#changes()): Promise<void> {
    const { world } = this.#cluster
    const { chance } = world
    // Most races last milliseconds.
    const offsetMs = () => chance.below(chance.pick([30, 300, 3000]))
    const injected = Array.from({ length: chance.pick([1, 1, 2]) }, async () => {
      await pause(world, offsetMs())
      const [name, inject] = chance.pick(Object.entries(faults))
      const victim = this.#victim()
      world.trace('fault', `${name} at ${victim.name}`)
      world.count(name)
      const repair = inject(this.#cluster, victim)
      await pause(world, chance.below(chance.pick([500, 5000, 25_000])))
      world.trace('fault', `${name} ends`)
      await repair()
    })
    const changed = pause(world, offsetMs()).then(chance.pick(changes))
    void changed.then(() => this.#discovery.read())
    const over = new AbortController()
    void this.#runClient(over.signal)
    await Promise.all([...injected, changed])
    over.abort()
    await pause(world, chance.below(3000))
  }

  #changes(): readonly (() => Promise<unknown>)[] {
    const [cluster, operator] = [this.#cluster, this.#operator]
    const { chance } = cluster.world
    const anyMachine = () => chance.pick(cluster.machines)
    const updateNode = (change: Parameters<Operator['updateNode']>[1]) => () =>
      operator.updateNode(anyMachine().membership?.identity.nodeId ?? '', change)
    const join = (role: 'manager' | 'worker') => async () =>
      cluster.machines.length < maxMachines && operator.join(anyMachine().build, role)
    const upgrades = cluster.machines
      .filter(({ build }) => build === this.#builds.old)
      .flatMap((machine) => [machine, machine])
    const [deploy, move] = [() => operator.deployWriter(), () => operator.moveWriter()]
    const withCsi = [deploy, move, move, () => operator.toggleSpareVolume()]
    return [
      ...(cluster.storage ? [withCsi, withCsi, withCsi, withCsi, withCsi].flat() : []),
      () => operator.deployWeb(),
      () => operator.deployDatabase(),
      () => operator.moveVolume(anyMachine()),
      () => operator.moveVolume(anyMachine()),
      () => operator.deployProxy(),
      () => operator.rotateRoot(),
      () => operator.changeAutolock(),
      () => readUsage(cluster, anyMachine()),
      join('manager'),
      join('worker'),
      updateNode({ Role: 'manager' }),
      updateNode({ Role: 'worker' }),
      updateNode({ Availability: 'drain' }),
      ...(this.#usesTimers ? [() => operator.deployBackup(), () => operator.stallUpdate()] : []),
      ...[...upgrades, anyMachine()].map((machine) => () => this.#upgrade(machine)),
    ]
  }

  async #upgrade(machine: Machine): Promise<void> {
    const cluster = this.#cluster
    if (machine.build === this.#builds.old) cluster.world.count('upgrades')
    machine.build = this.#builds.current
    await cluster.attempt(`stop ${machine.name}`, () => machine.stop())
    await cluster.start(machine)
    await this.#operator.deployDatabase()
  }

  /** The leader or another node leaves a healthy swarm. Raft must not keep it as a voter. */
  async #leave(): Promise<void> {
    const cluster = this.#cluster
    await this.#converge()
    const { node, name, manager } = this.#victim()
    const nodeId = node?.status().nodeId ?? ''
    const isNeeded = manager !== undefined && cluster.managers.length === 1
    if (node === undefined || nodeId === '' || isNeeded || name === this.#invariants.dataHost) return
    cluster.world.count(manager?.isLeading === true ? 'leaders that leave' : 'other nodes that leave')
    assert.ok(await cluster.attempt(`${name} leaves`, () => node.leave(true)), `${name} cannot leave`)
    const isGone = () => cluster.leader?.manager?.members.has(nodeId) === false
    assert.ok(await cluster.until(10_000, isGone), `${name} has left, but stays a voter`)
    await this.#operator.tidy()
  }

  /** A node gets its new certificate, but is off while the rotation ends and the others renew theirs. */
  async #missRotation(): Promise<void> {
    const cluster = this.#cluster
    await this.#converge()
    const away =
      cluster.machines.find(({ witness }) => witness) ?? cluster.world.chance.pick(cluster.machines)
    const issuerOf = ({ membership }: Machine) => membership?.keys.credentials.certificatePem
    const rotates = () => cluster.leader?.manager?.rootRotationInProgress
    const [before, nodeId = ''] = [issuerOf(away), away.membership?.identity.nodeId]
    const reported = () =>
      cluster.leader?.manager?.view.nodes.get(nodeId)?.description?.TLSInfo?.CertIssuerPublicKey
    const issuer = reported()
    await this.#operator.rotateRoot()
    await cluster.until(30_000, () => issuerOf(away) !== before && reported() !== issuer, 1)
    away.losePower()
    if (await cluster.until(20_000, () => rotates() === false)) {
      cluster.world.count('missed rotations')
      // Each node renews at its start, because its certificate is near its end.
      const others = cluster.machines.filter((machine) => machine !== away)
      await pause(cluster.world, 2000)
      for (const machine of others) machine.losePower()
      cluster.skip(80 * dayMs)
      await Promise.all(others.map((machine) => cluster.start(machine)))
      await pause(cluster.world, 15_000)
    }
    await cluster.start(away)
    await this.#converge()
  }

  async #converge(repair?: () => Promise<void>): Promise<void> {
    const cluster = this.#cluster
    const endMs = cluster.world.clock.nowMs + convergenceMs
    do {
      await this.#operator.tidy()
      await repair?.()
      assert.ok(
        cluster.world.clock.nowMs < endMs,
        `the swarm does not converge: ${unfinishedWork(cluster).join('; ')}`,
      )
    } while (!(await cluster.until(2000, () => unfinishedWork(cluster).length === 0, 250)))
  }

  async #runClient(over: AbortSignal): Promise<void> {
    const { world } = this.#cluster
    for (let gapMs = 10; !over.aborted; gapMs = Math.min(2 * gapMs, 4000)) {
      void this.#operator.write()
      await pause(world, world.chance.below(gapMs))
    }
  }

  #victim(): Machine {
    const { leader, machines, world } = this.#cluster
    return leader !== undefined && world.chance.perMille(400) ? leader : world.chance.pick(machines)
  }
}
