import assert from 'node:assert/strict'
import type { Manager } from '../../../src/manager/manager.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { RaftStatus } from '../../../src/raft/index.js'
import type { View } from '../../../src/store/schema.js'
import type { SimVolume } from '../../../src/worker/engine/sim/volumes.js'
import { stateHash } from '../../lib/cluster/state-hash.js'
import type { Cluster } from './cluster.js'
import { proxyName } from './discovery.js'
import type { Machine } from './machine.js'
import { PlannedStops } from './planned-stops.js'

export const databaseName = 'db_main'
export const backupName = 'backup_dump'
export const volumeName = 'db_data'

export const appliedIndexOf = ({ diagnosis }: Manager): number =>
  (diagnosis['raft'] as RaftStatus).appliedIndex

/** The rules that must hold at every moment, whatever fails. A broken rule throws. */
export class Invariants {
  /** The names of the configs whose creation was acknowledged. */
  readonly #acknowledged: string[] = []
  readonly #cluster: Cluster
  readonly #stops: PlannedStops
  readonly #hashes = new Map<number, string>()
  readonly #checkedIndexes = new WeakMap<Manager, number>()
  readonly #finishedMoves = new Set<string>()
  /** The iteration of the backup job, by the minute in which it started. */
  readonly #cronRuns = new Map<number, number>()
  #dataHost: string | undefined
  /** The volume with the database's newest data. A volume that is created again is another object. */
  #data: SimVolume | undefined
  /** The volumes that existed when the user chose an empty start. */
  #oldCopies: readonly (SimVolume | undefined)[] = []

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#stops = new PlannedStops(cluster)
    cluster.observers.push(() => this.#check())
  }

  /** The machine with the database's newest data. */
  get dataHost(): string | undefined {
    return this.#dataHost
  }

  /** The user gives up the database's data. */
  noteEmptyStart(): void {
    this.#dataHost = this.#data = undefined
    this.#oldCopies = this.#cluster.machines.map(({ engine }) => engine.volumes.get(volumeName))
  }

  noteWrite(name: string): void {
    this.#acknowledged.push(name)
  }

  /** Call this before a read. The result checks that the read shows every write that was acknowledged until now. */
  beginRead(): (view: View) => void {
    const expected = [...this.#acknowledged]
    return (view) => {
      const names = new Set(view.configs.list().map(({ spec }) => spec.Name))
      const lost = expected.filter((name) => !names.has(name))
      assert.deepEqual(lost, [], 'a read lacks acknowledged writes')
    }
  }

  watchEngine(machine: Machine): void {
    this.#stops.watchEngine(machine)
    machine.engine.onStart(({ spec }) => {
      if (spec.name.startsWith(proxyName) && machine.build.clusterVersion === latestClusterVersion)
        this.#cluster.world.fail(
          new Error(`the proxy starts on ${machine.name}, which is too old to limit its socket`),
        )
      const [service] = spec.name.split('.')
      if (service !== databaseName && service !== backupName) return
      this.#cluster.observe()
      this.#cluster.world.count(service === backupName ? 'cron runs' : 'starts of the database')
      const fault = this.#dataFault(machine, spec.name)
      if (fault !== undefined)
        this.#cluster.world.fail(new Error(`${service} starts on ${machine.name}, but ${fault}`))
    })
  }

  /** The data rule: a task starts only on the data that its slot last wrote, and no other task writes there. */
  #dataFault({ name, engine }: Machine, container: string): string | undefined {
    const volume = engine.volumes.get(volumeName)
    this.#dataHost ??= name
    this.#data ??= volume
    if (this.#dataHost !== name) return `its data is on ${this.#dataHost}`
    if (this.#data !== volume) return 'its volume was created again'
    if (this.#oldCopies.includes(volume)) return 'that volume is an old copy'
    // The backup job shares the volume on purpose, and a container outside the swarm delays no restart.
    const isServer = (other: string) => other.startsWith(databaseName)
    const writer = engine
      .containers()
      .find(
        ({ spec, state }) =>
          state === 'running' &&
          spec.name !== container &&
          spec.volumes.includes(volumeName) &&
          isServer(spec.name),
      )
    return writer && isServer(container) ? `${writer.spec.name} writes there too` : undefined
  }

  #check(): void {
    for (const machine of this.#cluster.machines) {
      const { name, node, manager } = machine
      if (!machine.hasFailedToJoin)
        assert.notEqual(node?.status().state, 'error', `${name} has failed: ${node?.status().error}`)
      const index = manager && appliedIndexOf(manager)
      if (manager === undefined || index === undefined || this.#checkedIndexes.get(manager) === index)
        continue
      this.#checkedIndexes.set(manager, index)
      const [hash, known] = [stateHash(manager.view), this.#hashes.get(index)]
      assert.equal(hash, known ?? hash, `${name} has another state than the other managers at index ${index}`)
      if (known !== undefined) continue
      this.#hashes.set(index, hash)
      checkAllocations(manager.view)
      this.#stops.check(manager.view, index)
      this.#followMoves(manager.view)
      this.#checkCronRuns(manager.view)
    }
  }

  #checkCronRuns(view: View): void {
    const jobStatus = view.services.by('name', backupName)[0]?.jobStatus
    if (jobStatus === undefined) return
    const { iteration, lastExecutionMs } = jobStatus
    const minute = Math.floor(lastExecutionMs / 60_000)
    assert.equal(this.#cronRuns.get(minute) ?? iteration, iteration, 'a cron job has run twice in one minute')
    this.#cronRuns.set(minute, iteration)
  }

  #followMoves(view: View): void {
    for (const { id, state, from, to, volumes } of view.volumeMoves
      .list()
      .toSorted((a, b) => a.version - b.version)) {
      if (state !== 'done' || !volumes.includes(volumeName) || this.#finishedMoves.has(id)) continue
      this.#finishedMoves.add(id)
      this.#cluster.world.count('volume moves')
      assert.equal(from.hostname, this.#dataHost ?? from.hostname, 'a move has copied old data')
      const source = this.#cluster.machines.find(({ name }) => name === from.hostname)
      const users = source?.engine
        .containers()
        .filter((one) => one.spec.name.startsWith(databaseName) && one.state === 'running')
      assert.equal(users?.length, 0, `the database still runs on ${from.hostname} after its data has moved`)
      this.#dataHost = to.hostname
      this.#data = undefined
    }
  }
}

/** No subnet, address or published port has two owners. */
function checkAllocations({ networks, services, tasks }: View): void {
  const owners = new Map<string, string>()
  const claim = (what: string, owner: string) => {
    assert.equal(owners.get(what) ?? owner, owner, `${what} was given twice`)
    owners.set(what, owner)
  }
  for (const { id, ipam } of networks.list())
    for (const { subnet } of ipam?.configs ?? []) claim(`subnet ${subnet}`, id)
  for (const { id, endpoint } of services.list()) {
    for (const { networkId, addr } of endpoint?.virtualIPs ?? []) claim(`address ${addr} in ${networkId}`, id)
    for (const { PublishedPort } of endpoint?.ports ?? []) claim(`port ${PublishedPort}`, id)
  }
  for (const { id, status, networks: attachments } of tasks.list()) {
    if (status.state > TaskState.Running) continue
    for (const { networkId, addresses } of attachments)
      for (const address of addresses) claim(`address ${address} in ${networkId}`, id)
  }
}
