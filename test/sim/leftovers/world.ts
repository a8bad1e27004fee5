// A swarm whose disks are in memory. The records, the list, the proof, the expiry and the route of `skep prune` are the
// real ones. `contract/leftovers` checks that real disks behave like these.
import assert from 'node:assert/strict'
import { deleteKeptLeftovers } from '../../../src/cli/prune/kept-leftovers.js'
import { forgetCopies, noteRemoval, useCopy } from '../../../src/manager/data/choices.js'
import { ensureCopy, listCopies } from '../../../src/manager/data/copies.js'
import { createLeftoverLoop } from '../../../src/manager/data/leftover-loop.js'
import { markDataUnconfirmed } from '../../../src/manager/data/locate.js'
import { createDataMarkLoop } from '../../../src/manager/data/mark-loop.js'
import { completeMove } from '../../../src/manager/data/moves.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { newId } from '../../../src/env/id.js'
import type { LocalVolume, NodeState, VolumeRestore } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { toMarker, type DataFacts } from '../../../src/model/volumes/data-check.js'
import { isChosen, parseVolumeName } from '../../../src/model/volumes/local-volumes.js'
import { findOriginalName, setAsideName } from '../../../src/model/volumes/volume-move.js'
import type { NodeVolumeList } from '../../../src/routes/schema/local-volumes.js'
import type { PruneResult } from '../../../src/routes/schema/prune.js'
import { createOldDataMarker } from '../../../src/wire/calls/inspect-data.js'
import { pruneCall } from '../../../src/wire/calls/prune-call.js'
import { volumeCalls } from '../../../src/wire/calls/volume-calls.js'
import { handle, type Callee } from '../../../src/wire/rpc/index.js'
import { aNode, aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { aCallContext } from '../../lib/fakes/calls.js'
import { settle, SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { testApp } from '../../unit/routes/fake-backend.js'

export const nodeIds = ['a', 'b', 'c']
/** Each service has the volume of the same name. */
export const targets = { db: '/var/lib/postgresql/data', files: '/uploads' } as const
export type Name = keyof typeof targets

export interface Tree {
  /** Each file's writes. Their number stands for its size and time, so only the content tells some versions apart. */
  files: Map<string, string>
  stamp: string
  marker?: DataFacts['marker']
  changedAtMs: number
  containers: string[]
}

const hourMs = 3600_000

export class World {
  readonly env: SimulatedEnv
  readonly disks = new Map(nodeIds.map((id) => [id, new Map<string, Tree>()]))
  /** The deleted volumes, as `NODE NAME`. */
  readonly deleted: string[] = []
  readonly violations: string[] = []
  /** Runs when a node has surveyed a volume, before the manager gets the reply. */
  afterSurvey: () => unknown = () => undefined
  readonly #api
  readonly #loops: LoopRunner

  private constructor(seed: number) {
    this.env = new SimulatedEnv(seed)
    this.#api = testApp(this.env)
    const getCallee = (nodeId: string) => this.#getCallee(nodeId)
    Object.assign(this.#api.swarm, { getCallee })
    const loops = [createLeftoverLoop(getCallee), createDataMarkLoop(createOldDataMarker(getCallee))]
    this.#loops = new LoopRunner(this.env, this.store, loops)
  }

  /** Both services run on the node `a`. */
  static async create(seed: number): Promise<World> {
    const world = new World(seed)
    await world.store.update((tx) => {
      for (const id of nodeIds) tx.create('nodes', newObject(aNode({ id })))
      for (const [id, target] of Object.entries(targets)) {
        const ContainerSpec = { Image: 'app', Mounts: [{ Type: 'volume', Source: id, Target: target }] }
        tx.create('services', newObject(aService({ id, spec: { TaskTemplate: { ContainerSpec } } })))
      }
    })
    world.#loops.start()
    for (const name of ['db', 'files'] as const) await world.startAfresh(name, 'a')
    return world
  }

  get store() {
    return this.#api.store
  }

  async stop(): Promise<void> {
    await this.#loops.stop()
    await this.#api.app.close()
  }

  disk(nodeId: string): Map<string, Tree> {
    return this.disks.get(nodeId) ?? assert.fail(nodeId)
  }

  tree(nodeId: string, name: string): Tree {
    return this.disk(nodeId).get(name) ?? assert.fail(`no ${name} on ${nodeId}`)
  }

  findCurrent(name: string): LocalVolume | undefined {
    return listCopies(this.store.view, parseVolumeName(name)).find(isChosen)
  }

  isUp(nodeId: string): boolean {
    return this.store.view.nodes.get(nodeId)?.status.state === 'ready'
  }

  change(tree: Tree, edit: (files: Tree['files']) => unknown): void {
    edit(tree.files)
    tree.stamp = newId(this.env)
  }

  write(tree: Tree, path: string): void {
    this.change(tree, (files) => files.set(path, `${files.get(path) ?? ''}${newId(this.env)};`))
  }

  /** Writes the same names each time, as the first start of a database does. */
  initialize(tree: Tree): void {
    this.change(tree, (files) => files.clear())
    for (const number of [1, 2, 3, 4, 5, 6, 7]) this.write(tree, `file${number}`)
  }

  createTree(nodeId: string, name: string, from: Partial<Tree> = {}): Tree {
    const own = { files: new Map(from.files), stamp: newId(this.env), changedAtMs: this.env.nowMs() }
    const tree = { ...from, ...own, containers: [] }
    this.disk(nodeId).set(name, tree)
    return tree
  }

  async startAfresh(name: Name, nodeId: string): Promise<void> {
    this.initialize(this.createTree(nodeId, name))
    await this.store.update((tx) => {
      const mount = { serviceName: name, serviceId: name, slot: 1, subpath: '', isReadOnly: false }
      const use = { users: [`${name}.1`], mountedBy: [{ ...mount, target: targets[name] }], state: undefined }
      tx.update('localVolumes', ensureCopy(tx, parseVolumeName(name), nodeId).id, use)
    })
    await this.start(name)
  }

  /** Replaces the service's task with one on its data, which renews the marker. */
  async start(name: Name): Promise<void> {
    const { id, nodeId } = this.findCurrent(name) ?? assert.fail(name)
    const tree = this.tree(nodeId, name)
    await this.wait(1 / 60)
    const marker = { id: tree.marker?.id ?? newId(this.env), atMs: this.env.nowMs() }
    tree.marker = marker
    await this.stopTask(name)
    await this.store.update((tx) => {
      const spec = tx.services.get(name)?.spec.TaskTemplate ?? assert.fail()
      const status = { state: TaskState.Running, timestampMs: 0, message: '' }
      tx.create('tasks', newObject(aTask({ id: newId(this.env), serviceId: name, nodeId, spec, status })))
      tx.update('localVolumes', id, { marker: { ...marker, hasFiles: tree.files.size > 0 } })
    })
    await this.wait(1 / 60)
  }

  stopTask(name: Name): Promise<void> {
    return this.store.update((tx) => tx.tasks.by('service', name).forEach(({ id }) => tx.remove('tasks', id)))
  }

  move(name: Name, to: string): Promise<void> {
    return this.#install(name, to, this.tree(this.findCurrent(name)?.nodeId ?? '', name))
  }

  restore(name: Name, to: string, files: Tree['files']): Promise<void> {
    const snapshot = { repository: '', id: '', atMs: 0, bytes: 0 }
    return this.#install(name, to, { files }, { snapshot, sources: [] })
  }

  async #install(name: Name, to: string, tree: Partial<Tree>, restore?: VolumeRestore): Promise<void> {
    const from = this.findCurrent(name)?.nodeId ?? assert.fail(name)
    const id = newId(this.env)
    const former = this.disk(to).get(name)
    const setAside = former === undefined ? [] : [setAsideName(name, id)]
    if (former !== undefined)
      this.disk(to).set(setAsideName(name, id), { ...former, changedAtMs: this.env.nowMs() })
    this.createTree(to, name, tree)
    await this.stopTask(name)
    await this.store.update((tx) => {
      const ends = { from: { nodeId: from, hostname: from }, to: { nodeId: to, hostname: to } }
      const progress = {
        totalBytes: 0,
        copiedBytes: 0,
        placeholders: [],
        setAsideVolumes: [],
        isCleanedUp: true,
      }
      const move = { id, volumes: [name], replace: true, state: 'installing', ...ends, ...progress } as const
      completeMove(tx, tx.create('volumeMoves', { ...move, ...(restore && { restore }) }), setAside)
    })
    await this.start(name)
  }

  /** `skep volume use`. */
  async use(name: Name, nodeId: string): Promise<void> {
    await this.stopTask(name)
    await this.store.update((tx) =>
      useCopy(tx, { name, nodeId, marker: toMarker(this.#inspect(nodeId, name)) }),
    )
    await this.start(name)
  }

  async forget(name: Name): Promise<void> {
    await this.stopTask(name)
    await this.store.update((tx) => forgetCopies(tx, name, undefined))
  }

  restoreSwarm(): Promise<void> {
    return this.store.update(markDataUnconfirmed)
  }

  async setState(id: string, state: NodeState): Promise<void> {
    await this.store.update((tx) => tx.update('nodes', id, { status: { ...aNode({ id }).status, state } }))
    await this.wait(1 / 60)
  }

  async wait(hours: number): Promise<void> {
    for (let left = hours; left > 0; left -= 12) {
      this.env.advance(Math.min(left, 12) * hourMs)
      await settle()
    }
  }

  async list(): Promise<NodeVolumeList> {
    return (await this.#api.app.inject('/skep/v1/volumes')).json<NodeVolumeList>()
  }

  async prune(suffix = ''): Promise<PruneResult> {
    const reply = await this.#api.app.inject({ method: 'POST', url: `/skep/v1/prune${suffix}` })
    assert.equal(reply.statusCode, 200, reply.body)
    return reply.json<PruneResult>()
  }

  /** `skep prune --volumes --yes`. */
  async pruneVolumes(dryRun = false): Promise<PruneResult> {
    const json = async (_method: string, url: string): Promise<unknown> => {
      const reply = await this.#api.app.inject({ method: 'DELETE', url })
      assert.equal(reply.statusCode, 200, reply.body)
      return reply.json()
    }
    const result = await this.prune(dryRun ? '/plan' : '')
    return deleteKeptLeftovers({ json }, result, { dryRun, yes: true, say: () => undefined })
  }

  /** `skep volume rm`. Returns the status. */
  async remove(name: string, nodeId: string): Promise<number> {
    const url = `/skep/v1/volumes/${name}?node=${nodeId}`
    return (await this.#api.app.inject({ method: 'DELETE', url })).statusCode
  }

  #inspect(nodeId: string, name: string): DataFacts {
    const tree = this.disk(nodeId).get(name)
    if (tree === undefined) return { isLocal: true, exists: false }
    const { marker, files } = tree
    return { isLocal: true, exists: true, isPlain: true, hasFiles: files.size > 0, ...(marker && { marker }) }
  }

  /** The invariant: the data in use has each deleted file, with the same writes. */
  #checkDeletion(nodeId: string, name: string, { files }: Tree): void {
    const original = findOriginalName(name) ?? name
    const home = this.findCurrent(original)?.nodeId
    if (home === nodeId && name === original) this.violations.push(`${name} on ${nodeId} was in use`)
    const kept = home === undefined ? undefined : this.disk(home).get(original)?.files
    for (const [path, writes] of files) {
      if (kept?.get(path) !== writes) this.violations.push(`${name} on ${nodeId} had the only ${path}`)
    }
  }

  async #delete(nodeId: string, name: string): Promise<void> {
    this.disk(nodeId).delete(name)
    await this.store.update((tx) => noteRemoval(tx, nodeId, { name, atMs: this.env.nowMs() }))
  }

  #getCallee(nodeId: string): Callee {
    const disk = this.disk(nodeId)
    const handlers = [
      handle(pruneCall, () => ({ images: [], builds: [], storedBytes: 0, containers: 0, warnings: [] })),
      handle(volumeCalls.list, ({ names }) =>
        [...disk]
          .filter(([name]) => names?.includes(name) !== false)
          .map(([name, { containers, changedAtMs, files }]) => {
            return { name, driver: 'local', containers, taskIds: [], changedAtMs, sizeBytes: files.size }
          }),
      ),
      handle(volumeCalls.inspect, (names) => names.map(({ source }) => this.#inspect(nodeId, source))),
      handle(volumeCalls.markOld, ({ name, oldSinceMs }) => {
        const tree = disk.get(name.source)
        if (tree?.marker) tree.marker = { ...tree.marker, oldSinceMs }
        return null
      }),
      handle(volumeCalls.survey, async ({ name, readsContents }) => {
        const { stamp, files } = this.tree(nodeId, name)
        const versions = [...files].map(
          ([path, writes]) => `${path} ${readsContents ? writes : writes.length}`,
        )
        const survey = { stamp, files: versions, isComplete: !files.has('huge') }
        await this.afterSurvey()
        return survey
      }),
      handle(volumeCalls.remove, ({ name }) => this.#delete(nodeId, name).then(() => null)),
      handle(volumeCalls.removeUnchanged, async ({ name, stamp }) => {
        const tree = this.tree(nodeId, name)
        if (stamp === undefined ? tree.files.size > 0 : tree.stamp !== stamp) return false
        this.#checkDeletion(nodeId, name, tree)
        this.deleted.push(`${nodeId} ${name}`)
        await this.#delete(nodeId, name)
        return true
      }),
    ]
    return {
      call: async (call, request) => {
        assert.ok(this.isUp(nodeId), `${nodeId} is down`)
        const handler = handlers.find((other) => other.call.name === call.name) ?? assert.fail(call.name)
        return (await handler.run(request, aCallContext())).reply as never
      },
      open: () => assert.fail('no stream'),
    }
  }
}
