// A database with backups, behind the real routes and the leader's real loops. Only the nodes and restic are fakes.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { sleep } from '../../../src/env/env.js'
import { backupCalls, type BackupArgs } from '../../../src/features/backups/calls.js'
import { createBackupLoop } from '../../../src/features/backups/manager/backup-loop.js'
import { backupsOnManager } from '../../../src/features/backups/manager/index.js'
import { registerBackupRoutes } from '../../../src/features/backups/routes.js'
import { standbyOnManager } from '../../../src/features/standby/manager/index.js'
import { admitRestore, createRestoreGuardLoop } from '../../../src/features/standby/manager/restores.js'
import { ensureCopy, findCopy } from '../../../src/manager/data/copies.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { listNodeObstacles } from '../../../src/manager/scheduler/index.js'
import { createVolumeMoverLoop } from '../../../src/manager/transfer/volumes/mover.js'
import type { PairSlot } from '../../../src/model/objects.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { parseVolumeName, type VolumeName } from '../../../src/model/volumes/local-volumes.js'
import type { BackupList } from '../../../src/routes/schema/backups.js'
import type { Tx } from '../../../src/store/store.js'
import { volumeCalls } from '../../../src/wire/calls/volume-calls.js'
import type { Callee } from '../../../src/wire/rpc/index.js'
import { aCluster, aNode, newObject } from '../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { testApp } from '../routes/fake-backend.js'

export const backUpLabels = { [stackLabel]: 'shop', 'skep.backup': '@yearly', 'skep.backup.mode': 'pause' }
export const pairLabels = { ...backUpLabels, 'skep.standby': 'postgres' }
export const dataMount = { Type: 'volume', Source: 'data', Target: '/var/lib/postgresql' }

interface Snapshot {
  readonly id: string
  readonly timeMs: number
  readonly tags: readonly string[]
  readonly paths: readonly string[]
  readonly nodeId: string
}

/** The service `db` on the nodes `node1` and `node2`. Each replica starts on the node with its number. */
export class SavedDatabase {
  readonly env = new SimulatedEnv()
  readonly api = testApp(this.env, {
    parts: [backupsOnManager, standbyOnManager],
    routes: [registerBackupRoutes],
  })
  readonly view = this.api.store.view
  /** What the target has, oldest first. */
  readonly snapshots: Snapshot[] = []
  /** The names of the calls that nodes do not answer for now. `fetch` stands for the download of a restore. */
  readonly stalled = new Set<string>()
  readonly getCallee = (nodeId: string): Callee => ({
    call: async ({ name }, request, options) => {
      await this.#whileStalled(name, options?.signal)
      return this.#answer(nodeId, name, request as never) as never
    },
    open: () => assert.fail('no stream is expected'),
  })
  #draft: Snapshot | undefined

  static async start(t: TestContext, Labels: Record<string, string> = pairLabels): Promise<SavedDatabase> {
    const db = new SavedDatabase()
    const { app, store, control, swarm } = db.api
    swarm.getCallee = db.getCallee
    await db.write((tx) => {
      tx.create('clusters', newObject(aCluster()))
      for (const id of ['node1', 'node2']) db.addNode(tx, id)
      db.place(tx, 'db.1', 'node1')
    })
    await control.createNetwork({ spec: { Name: 'net', Driver: 'overlay' } })
    await control.setBackupTarget({
      target: { url: '/backups', credentials: '', key: 'key', image: 'restic' },
    })
    await db.deploy(Labels)
    if (db.view.standbyPairs.size > 0) await db.write((tx) => db.place(tx, 'db.2', 'node2'))

    const fetchFiles = () => db.#whileStalled('fetch').then(() => 1)
    const leader = new LoopRunner(db.env, store, [
      createBackupLoop(listNodeObstacles, db.getCallee, 'node1'),
      createVolumeMoverLoop(listNodeObstacles, db.getCallee, { fetchFiles, admitRestore }),
      createRestoreGuardLoop,
    ])
    leader.start()
    t.after(() => Promise.all([leader.stop(), app.close()]))
    await db.pass()
    return db
  }

  get pair() {
    return this.view.standbyPairs.get('db') ?? assert.fail('no pair')
  }

  pass(ms = 15_000): Promise<void> {
    return this.env.advanceAsync(ms)
  }

  async write(change: (tx: Tx) => unknown): Promise<void> {
    await this.api.store.update(change)
  }

  addNode(tx: Tx, id: string): void {
    tx.create('nodes', newObject(aNode({ id, description: { Hostname: id } })))
  }

  /** Records a replica's data, as the start of its task does. */
  place(tx: Tx, replica: string, nodeId: string, name = 'data', markerId = `${name} of ${nodeId}`): void {
    const { id } = ensureCopy(tx, parseVolumeName(name), nodeId)
    const marker = { id: markerId.replaceAll(' ', '-'), atMs: 1 }
    tx.update('localVolumes', id, { users: [replica], marker, state: undefined })
  }

  async deploy(Labels: Record<string, string>, Mounts = [dataMount], Replicas = 1): Promise<void> {
    const TaskTemplate = { ContainerSpec: { Image: 'postgres:18', Mounts }, Networks: [{ Target: 'net' }] }
    const spec: ServiceSpec = { Name: 'db', Labels, Mode: { Replicated: { Replicas } }, TaskTemplate }
    const [service] = this.view.services.list()
    if (service === undefined) return void (await this.api.control.createService({ spec }))
    const { id, version } = service
    await this.api.control.updateService({ id, version, spec, registryAuthFrom: 'spec', rollback: 'none' })
  }

  /** Stores what the standby loop stores in a switch. */
  async switchTo(primarySlot: PairSlot, isPromoting?: true): Promise<void> {
    const { epoch, generation } = this.pair
    const state = {
      epoch: epoch + 1,
      generation: generation + 1,
      primarySlot,
      isPromoting,
      sync: 'on',
    } as const
    await this.write((tx) => tx.update('standbyPairs', 'db', state))
    await this.pass()
  }

  loseNode(id: string): Promise<void> {
    return this.write((tx) => tx.update('nodes', id, { status: { state: 'down', message: '', addr: '' } }))
  }

  /** @returns the new snapshot. */
  async backUp(): Promise<Snapshot> {
    const count = this.snapshots.length
    await this.api.control.startBackup({ name: 'db', check: false })
    await this.pass()
    return this.snapshots[count] ?? assert.fail(JSON.stringify(this.view.backups.list()))
  }

  /** Returns the rows of `skep backup ls` that have data. */
  async listRows(): Promise<BackupList['backups']> {
    const { backups } = (await this.api.app.inject('/skep/v1/backups')).json<BackupList>()
    return backups.filter(({ volumes }) => volumes.length > 0)
  }

  async listSnapshotIds(replica = ''): Promise<readonly string[]> {
    const response = await this.api.app.inject(`/skep/v1/backups/snapshots?volume=data&replica=${replica}`)
    assert.equal(response.statusCode, 200, response.body)
    return response.json<{ snapshots: { id: string }[] }>().snapshots.map(({ id }) => id)
  }

  /** Begins a restore, and lets it run for a while. @returns a function that reads its state. */
  async restore(options: object = {}) {
    const payload = { volumes: ['data'], ...options }
    const response = await this.api.app.inject({
      method: 'POST',
      url: '/skep/v1/backups/restore-volumes',
      payload,
    })
    const { id, message, warnings } = response.json<{ id: string; message?: string; warnings: string[] }>()
    if (message !== undefined) throw new Error(message)
    await this.pass()
    return () => ({ ...(this.view.volumeMoves.get(id) ?? assert.fail()), warnings })
  }

  async #whileStalled(name: string, signal?: AbortSignal): Promise<void> {
    while (this.stalled.has(name)) await sleep(this.env, 500, signal)
  }

  #answer(nodeId: string, name: string, request: never): unknown {
    if (name === backupCalls.list.name) return this.#list(request)
    if (name === backupCalls.save.name || name === backupCalls.savePaused.name)
      return this.#save(nodeId, request)
    if (name === backupCalls.publish.name) return this.#publish(request)
    if (name === volumeCalls.list.name) return []
    if (name === volumeCalls.inspect.name) return this.#inspect(nodeId, request)
    return { id: 'ffffffff', bytes: 1, doneBytes: 0, totalBytes: 0 }
  }

  #list({ tag, paths }: BackupArgs<'list'>) {
    return this.snapshots
      .filter((snapshot) => tag.split(',').every((one) => snapshot.tags.includes(one)))
      .filter((snapshot) => paths.every((path) => snapshot.paths.includes(path)))
      .map(({ id, timeMs, paths }) => ({ id, timeMs, bytes: 1, pathCount: paths.length }))
  }

  #save(nodeId: string, { tags, volumes }: BackupArgs<'save'>) {
    const id = String(this.snapshots.length + 1).repeat(8)
    this.#draft = { id, timeMs: this.env.nowMs(), tags, paths: volumes.map(({ path }) => path), nodeId }
    return { id, bytes: 1, stoppedMs: 0 }
  }

  #publish({ id }: BackupArgs<'publish'>) {
    if (this.#draft?.id === id) this.snapshots.push(this.#draft)
    return { id }
  }

  #inspect(nodeId: string, names: readonly VolumeName[]) {
    return names.map((name) => {
      const { marker } = findCopy(this.view, name, nodeId) ?? {}
      if (marker === undefined) return { isLocal: true, exists: false }
      return { isLocal: true, exists: true, hasFiles: true, marker }
    })
  }
}
