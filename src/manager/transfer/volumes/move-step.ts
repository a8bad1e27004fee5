// Carries out volume moves, and restores from backups, on the leader. The store records each move's state:
// - A move goes through `checking`, `stopping` (its tasks), `copying` and `installing`.
// - A restore has `copying` before `stopping`, so its tasks keep running during the download.
// The files first go into a staging volume on the target node. `installing` then puts them in the real volume's place.

import type { TSchema } from 'typebox'
import { backoffMs } from '../../../env/backoff.js'
import { tapChunks } from '../../../env/chunks.js'
import { inTime } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import { isDockerSocket } from '../../../model/services/docker-socket.js'
import { errorText, hasCode, SwarmError, wrongState } from '../../../model/errors.js'
import {
  isBelow,
  isTemplate,
  isWithin,
  parseVolumeName,
  replicaName,
  volumeKey,
  type VolumeName,
} from '../../../model/volumes/local-volumes.js'
import type { TransferProgress, NodeRef, VolumeMove, VolumeRestore } from '../../../model/objects.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { hasEnded } from '../../../model/volumes/volume-move.js'
import type { Spec } from '../../../model/spec/index.js'
import { isCandidate } from '../../../model/tasks/task-predicates.js'
import type { Patch } from '../../../store/action.js'
import {
  findCopy,
  isMissing,
  findReplicaSpec,
  listTasksUsing,
  findReplicaService,
} from '../../data/copies.js'
import {
  hasReturned,
  isDownOrRemoved,
  isLeased,
  describeOutage,
  listSourceCopies,
} from '../../data/leases.js'
import type { Tx, View, TimedView } from '../../../store/store.js'
import {
  abandonMove,
  completeMove,
  lockForUndo,
  lockVolumes,
  releaseVolumes,
  listStoppedTasks,
} from '../../data/moves.js'
import type { Call, Callee, CallOptions } from '../../../wire/rpc/index.js'
import { volumeCalls, type ArgsOf } from '../../../wire/calls/volume-calls.js'
import { prepareSuccessors, type SuccessorContext } from '../successors.js'
import { mayStartTransfer, ownerOfService, awaitWithinTimeLimit, type TransferLimits } from '../fair-queue.js'

const progressEveryMs = 1000
/** The service is down during this wait, and most tasks stop at once. */
const stopPolls = { firstMs: 5, maxMs: 100 }
/** The concurrency limit for the moves and restores that share a node. */
const transferLimits: TransferLimits = { maxConcurrent: 4, waitPerTransferMs: 0 }

export interface MoverContext extends SuccessorContext {
  readonly store: TimedView & { update(change: (tx: Tx) => void): Promise<void> }
  readonly fetchFiles?: FetchFiles | undefined
  /** See `ControlPart.admitRestore`. */
  readonly admitRestore?: ((tx: Tx, move: VolumeMove) => void) | undefined
}

/**
 * Makes a node download one volume or path from a backup into its staging volume.
 * @param report gets the bytes of this source that are done, and their total.
 * @returns the size of the files in bytes.
 */
export type FetchFiles = (
  node: {
    readonly env: Env
    readonly view: View
    readonly callee: Callee
    readonly options: CallOptions & { readonly signal: AbortSignal }
  },
  source: VolumeRestore['sources'][number] & Pick<VolumeRestore, 'snapshot'> & { readonly moveId: string },
  report: (progress: TransferProgress) => Promise<void>,
) => Promise<number>

/** One attempt at the current step of a volume move. Every step is safe to repeat, even on a new leader. */
export class MoveStep {
  readonly #context: MoverContext
  readonly #move: VolumeMove
  readonly #signal: AbortSignal

  constructor(context: MoverContext, move: VolumeMove, signal: AbortSignal) {
    this.#context = context
    this.#move = move
    this.#signal = signal
  }

  /**
   * Runs the current step of the volume move, and stores the next state. The move fails if a node refuses the step.
   * @param ageMs the time since the move began. After `maxTransferMs`, the move fails, unless it is already installing.
   * @throws {Error} if the step must be retried. Until then, the move's `error` field shows the reason.
   */
  async run(ageMs: number): Promise<void> {
    const move = this.#move
    if (hasEnded(move)) return this.#cleanUp()
    if (move.awaitsSet) return
    try {
      if (move.state === 'installing') await this.#install()
      else await awaitWithinTimeLimit(this.#context.env, this.#advance(), ageMs)
    } catch (cause) {
      const error = errorText(cause)
      if (hasCode(cause, 'FailedPrecondition')) return this.#write((tx) => abandonMove(tx, move, error))
      if (error !== move.error) await this.#update({ error })
      throw cause
    }
  }

  async #advance(): Promise<void> {
    const { state, restore } = this.#move
    if (state === 'stopping') return this.#awaitStop()
    if (state === 'copying') return restore ? this.#fetch(restore) : this.#copy()
    this.#mustHaveCapacity()
    return restore ? this.#checkRestore(restore) : this.#lockVolumes()
  }

  /** Enforces `transferLimits`. This comes before the move stops any task. */
  #mustHaveCapacity(): void {
    const { view } = this.#context.store
    const { id, createdAtMs, from, to } = this.#move
    const isEarlier = (other: VolumeMove) =>
      other.createdAtMs === createdAtMs ? other.id.localeCompare(id) < 0 : other.createdAtMs < createdAtMs
    const isOwnNode = ({ nodeId }: NodeRef) => nodeId === from.nodeId || nodeId === to.nodeId
    const earlier = view.volumeMoves
      .list()
      .filter((other) => !hasEnded(other) && !other.awaitsSet && isEarlier(other))
      .filter((other) => isOwnNode(other.from) || isOwnNode(other.to))
      .map((other) => ({ owner: findMoveOwner(view, other), ageMs: 0 }))
    if (!mayStartTransfer(transferLimits, earlier, findMoveOwner(view, this.#move)))
      throw new SwarmError('Unavailable', 'it waits for earlier moves or restores of its stack')
  }

  async #lockVolumes(): Promise<void> {
    const totalBytes = await this.check()
    await this.#write((tx) => lockVolumes(tx, tx.update('volumeMoves', this.#move.id, { totalBytes })))
  }

  /**
   * Checks for problems that would make the move fail, before any task is stopped.
   * @param dryRun set to check a move that is not in the store. `reservedBytes` is the space that other planned moves
   * will take on the same target.
   * @returns the bytes that the target needs.
   */
  async check(dryRun?: { readonly reservedBytes: number }): Promise<number> {
    const { id: moveId, from, replace } = this.#move
    let size = { bytes: dryRun?.reservedBytes ?? 0, inodes: 0 }
    const checks: ArgsOf<'checkTarget'>[] = []
    await this.checkFit()
    for (const name of this.#filled) {
      const facts = await this.#call(from, volumeCalls.checkSource, { name })
      size = { bytes: size.bytes + facts.size.bytes, inodes: size.inodes + facts.size.inodes }
      const args = { ...facts, moveId, name, replace, size, ...(dryRun && { isDryRun: true }) }
      await this.#checkTarget(args)
      checks.push(args)
    }
    await this.#prepareSuccessors()
    // Check again, because pulling the images has taken time and used up free space.
    for (const args of checks) await this.#checkTarget(args)
    return size.bytes
  }

  async #checkTarget(args: ArgsOf<'checkTarget'>): Promise<void> {
    const { to } = this.#move
    if (!(await this.#call(to, volumeCalls.checkTarget, args)).needsReplace) return
    await this.#update({ needsReplace: true })
    throw wrongState(
      `${to.hostname}: volume ${args.name} already exists and has files: add --replace, which keeps them under another name. To restore with --as, choose a new name`,
    )
  }

  async #checkRestore({ snapshot, sources }: VolumeRestore): Promise<void> {
    const { id: moveId, from, to, replace } = this.#move
    const size = { bytes: snapshot.bytes, inodes: 0 }
    for (const { name, labels } of sources) {
      if (from.nodeId !== to.nodeId) await this.#checkUsersFit(name)
      await this.#checkTarget({ moveId, name, labels, replace, size })
    }
    await this.#prepareSuccessors()
    await this.#update({ state: 'copying', totalBytes: size.bytes, error: undefined })
  }

  /** Downloads the files of a restore. The tasks keep running until all files are verified. */
  async #fetch({ snapshot, sources }: VolumeRestore): Promise<void> {
    const { env, store, fetchFiles } = this.#context
    const { id: moveId, to, replace } = this.#move
    if (fetchFiles === undefined) throw wrongState('this build of skepd cannot read backups')
    let bytes = 0
    const report = ({ doneBytes, totalBytes }: TransferProgress) => {
      const progress = {
        copiedBytes: bytes + doneBytes,
        totalBytes: Math.max(snapshot.bytes, bytes + totalBytes),
      }
      return this.#update({ ...progress, error: undefined })
    }
    for (const source of sources) {
      const node = { env, view: store.view, callee: this.#callee(to), options: this.#options }
      const size = await fetchFiles(node, { ...source, snapshot, moveId }, report)
      bytes += size
    }
    // Check the target again, because the checks before the download may be hours old.
    for (const { name, labels } of sources) {
      const size = { bytes: 0, inodes: 0 }
      await this.#checkTarget({ moveId, name, labels, replace, size })
    }
    await this.#prepareSuccessors()
    const copied = { copiedBytes: bytes, totalBytes: bytes }
    if (this.#move.setId !== undefined) return this.#update({ ...copied, awaitsSet: true, error: undefined })
    await this.#write((tx) => lockVolumes(tx, tx.update('volumeMoves', moveId, copied)))
  }

  #prepareSuccessors(): Promise<void> {
    const { volumes, to } = this.#move
    this.#mustBeReady(to)
    const { view } = this.#context.store
    const arriving = [...volumes]
    // After a node was lost, a task may also mount other lost data, which a later restore will bring. Do not require
    // that data yet.
    if (this.#move.outage !== undefined) {
      for (const copy of view.localVolumes.unsorted()) {
        if (copy.users.length > 0 && isMissing(view, copy)) arriving.push(copy.source)
      }
    }
    const stop = {
      tasks: () => listStoppedTasks(view, this.#move),
      nodeId: to.nodeId,
      restoredPaths: arriving.filter((name) => name.startsWith('/')),
      refusal: `cannot run on ${to.hostname}`,
    }
    return prepareSuccessors(this.#context, stop, this.#signal)
  }

  /**
   * Checks that the services could run on the target. It writes and pulls nothing, so the move need not be stored.
   * @throws {SwarmError} FailedPrecondition if they could not; other codes if a node cannot tell now.
   */
  async checkFit(): Promise<void> {
    for (const name of this.#move.volumes) {
      await this.#checkUsersFit(name)
      await this.#checkPaths(name)
    }
  }

  /**
   * Checks that every task using the volume can run on the target node. Otherwise, after the move, a task would stay
   * pending or start elsewhere without its data.
   */
  async #checkUsersFit(name: string): Promise<void> {
    const { env, store, obstaclesOn } = this.#context
    const { from, to } = this.#move
    const replicas = findCopy(store.view, parseVolumeName(name), from.nodeId)?.users ?? []
    for (const task of store.view.tasks.by('localVolume', volumeKey(parseVolumeName(name)))) {
      if (task.desiredState > TaskState.Running || !replicas.includes(replicaName(task))) continue
      // Skip the new task of an unfinished update (a candidate). After the move, the replica continues with its current
      // task's spec.
      if (isCandidate(task)) continue
      const obstacles = await obstaclesOn(env, store, task, to.nodeId, this.#signal)
      if (obstacles.length === 0) continue
      throw wrongState(`${replicaName(task)} cannot run on ${to.hostname}: ${obstacles.join('; ')}`)
    }
  }

  /** Checks that the target has the host paths that the volume's services mount. Its engine would reject their tasks. */
  async #checkPaths(name: string): Promise<void> {
    const { view } = this.#context.store
    const { from, to } = this.#move
    const replicas = findCopy(view, parseVolumeName(name), from.nodeId)?.users ?? []
    const specs = new Set(replicas.map((replica) => findReplicaSpec(view, replica)))
    const mounts = [...specs].flatMap((spec) => spec?.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    const movedPaths = this.#move.volumes.filter((moved) => moved.startsWith('/'))
    const paths: VolumeName[] = []
    for (const { Type, Source = '', BindOptions } of mounts) {
      if ((Type || 'bind') !== 'bind' || BindOptions?.CreateMountpoint === true) continue
      const path = { type: 'bind', source: Source } as const
      if (isTemplate(path) || isDockerSocket(Source)) continue
      if (!movedPaths.some((moved) => isWithin(Source, moved))) paths.push(path)
    }
    if (paths.length === 0) return

    // A path counts as missing only if the source node sees it, because a skepd in a container sees no host paths.
    const onSource = await this.#call(from, volumeCalls.inspect, paths)
    const onTarget = await this.#call(to, volumeCalls.inspect, paths)
    const missing = paths.find(
      (_, index) => onSource[index]?.exists === true && onTarget[index]?.exists === false,
    )
    if (missing === undefined) return
    throw wrongState(
      `${to.hostname} lacks the path ${missing.source}, which is mounted beside volume ${name}: copy it there first`,
    )
  }

  async #awaitStop(): Promise<void> {
    const { env, store } = this.#context
    const { id, volumes, from, to, restore } = this.#move
    const isGone = (view: View) => restore !== undefined && isDownOrRemoved(view, from.nodeId)
    const wasGone = isGone(store.view)
    let polls = 0
    for (const end of wasGone ? [to] : [from, to]) {
      while (
        volumes.some((name) => listTasksUsing(store.view, parseVolumeName(name), end.nodeId).length > 0)
      ) {
        this.#mustBeReady(end)
        await sleep(env, backoffMs(stopPolls, ++polls), this.#signal)
      }
    }
    // A lost node cannot report that its tasks have stopped. So a restore waits until that node's leases on the data
    // have expired, by which time the node has stopped those tasks itself.
    const mayWrite = (view: View) =>
      wasGone && (!isGone(view) || listSourceCopies(view, this.#move).some(isLeased))
    if (mayWrite(store.view)) await this.#update({ error: undefined })
    while (mayWrite(store.view)) await sleep(env, stopPolls.maxMs, this.#signal)
    await this.#write((tx) => {
      if (mayWrite(tx) || hasReturned(tx, this.#move))
        throw new SwarmError('Unavailable', `${from.hostname} has just returned`)
      const outage = wasGone ? { ...this.#move.outage, ...describeOutage(tx, this.#move) } : undefined
      tx.update('volumeMoves', id, { state: restore ? 'installing' : 'copying', outage, error: undefined })
    })
  }

  async #copy(): Promise<void> {
    const { id, from, to } = this.#move
    let copiedBytes = 0
    const saveProgress = (tx: Tx) => {
      if (copiedBytes === tx.volumeMoves.get(id)?.copiedBytes) return
      tx.update('volumeMoves', id, { copiedBytes, error: undefined })
    }
    for (const name of this.#filled) {
      const args = { moveId: id, name }
      const { output } = await this.#callee(from).open(volumeCalls.send, args, this.#options)
      try {
        const copied = this.#callee(to).call(volumeCalls.receive, args, {
          ...this.#options,
          input: tapChunks(output, ({ length }) => (copiedBytes += length)),
        })
        while ((await inTime(this.#context.env, progressEveryMs, copied)) === undefined) {
          await this.#write(saveProgress)
        }
      } finally {
        output.destroy()
      }
    }
    await this.#update({ state: 'installing', copiedBytes, error: undefined })
  }

  async #install(): Promise<void> {
    const { id: moveId, to, replace } = this.#move
    const setAsideVolumes: string[] = []
    for (const name of this.#filled) {
      const args = { moveId, name, replace }
      const { setAside } = await this.#call(to, volumeCalls.install, args)
      if (setAside !== undefined) setAsideVolumes.push(setAside)
    }
    if (this.#move.setId !== undefined)
      return this.#update({ setAsideVolumes, awaitsSet: true, error: undefined })
    await this.#write((tx) => {
      if (this.#move.restore !== undefined) this.#context.admitRestore?.(tx, this.#move)
      completeMove(tx, this.#move, setAsideVolumes)
    })
  }

  async #cleanUp(): Promise<void> {
    const move = this.#move
    const { id: moveId, to } = move
    const undo = move.needsUndo === true
    try {
      const isTargetInSwarm = this.#context.store.view.nodes.get(to.nodeId) !== undefined
      if (isTargetInSwarm) {
        for (const name of this.#filled) await this.#call(to, volumeCalls.cleanUp, { moveId, name, undo })
      }
    } catch (error) {
      if (undo) await this.#write((tx) => lockForUndo(tx, move, errorText(error)))
      throw error
    }
    await this.#write((tx) => {
      if (undo) releaseVolumes(tx, move, to.nodeId)
      tx.update('volumeMoves', moveId, { isCleanedUp: true })
    })
  }

  /**
   * The volumes and paths to transfer. Omits a path below another moved path, because the parent directory includes it.
   */
  get #filled(): readonly string[] {
    const { restore, volumes } = this.#move
    if (restore !== undefined) return restore.sources.map(({ name }) => name)
    return volumes.filter((name) => !volumes.some((other) => isBelow(name, other)))
  }

  #call<Request extends TSchema, Reply extends TSchema>(
    end: NodeRef,
    call: Call<Request, Reply>,
    request: Spec<Request>,
  ): Promise<Spec<Reply>> {
    return this.#callee(end).call(call, request, this.#options)
  }

  #callee(end: NodeRef): Callee {
    this.#mustBeReady(end)
    return this.#context.getCallee(end.nodeId)
  }

  get #options() {
    const { volumes, state } = this.#move
    return { signal: this.#signal, purpose: `move of volume ${volumes.join(', ')}: ${state}` }
  }

  #mustBeReady({ nodeId, hostname }: NodeRef): void {
    const state = this.#context.store.view.nodes.get(nodeId)?.status.state
    if (state === undefined) throw wrongState(`${hostname} has left the swarm`)
    if (state !== 'ready') throw new SwarmError('Unavailable', `${hostname} is ${state}`)
  }

  #update(patch: Patch<VolumeMove>): Promise<void> {
    return this.#write((tx) => tx.update('volumeMoves', this.#move.id, patch))
  }

  /** Applies a change unless the move's state has changed meanwhile, for example because a user cancelled it. */
  async #write(change: (tx: Tx) => unknown): Promise<void> {
    this.#signal.throwIfAborted()
    await this.#context.store.update((tx) => {
      if (tx.volumeMoves.get(this.#move.id)?.state === this.#move.state) change(tx)
    })
  }
}

function findMoveOwner(view: View, { volumes: [name = ''], from, restore }: VolumeMove): string {
  if (restore?.snapshot.repository !== undefined) return restore.snapshot.repository
  const [replica = ''] = findCopy(view, parseVolumeName(name), from.nodeId)?.users ?? []
  const service = findReplicaService(view, replica)
  return service === undefined ? 'unused volumes' : ownerOfService(service.spec)
}
