// The node's side of `skep volume move`. The leader drives a move with RPCs: `checkSource` and `checkTarget`, then
// `send` piped into `receive`, then `install` and `cleanUp`. The target unpacks into a temporary staging volume, and
// only a verified copy gets the real name. Files that were there before are set aside in another volume. The leader
// repeats a step after a crash, so every step is idempotent. A name that starts with `/` is a bind mount's path.
import type { Readable } from 'node:stream'
import type { EngineVolume } from '../../../client/responses.js'
import type { ContainerCache } from '../../engine/container-cache.js'
import type { HostEngine } from '../../engine/index.js'
import { withAnySignal } from '../../../env/any-signal.js'
import { inTime, withDeadline } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import { isBelow, isPlainVolume, isWithin } from '../../../model/volumes/local-volumes.js'
import { SwarmError, wrongState } from '../../../model/errors.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { formatBytes } from '../../../model/text/units.js'
import { matchesStack } from '../../../model/volumes/stack-filter.js'
import { isStagingVolume, setAsideName, stagingVolumeName } from '../../../model/volumes/volume-move.js'
import { handle, handleStream, type CallContext, type Handler } from '../../../wire/rpc/index.js'
import { toVolumeUsers } from './engine-volumes.js'
import { SimulatedPaths, stagingPath, VolumesAndPaths } from './volumes-and-paths.js'
import { volumeCalls, type ArgsOf, type NodeVolume } from '../../../wire/calls/volume-calls.js'
import { hostFiles, simulatedFiles, type VolumeFiles } from './volume-files.js'
import { stackLabel } from '../../../model/stacks/stack.js'

/** Time limit for measuring volumes. A volume list omits the sizes that are not known by then. */
const measureTimeoutMs = 10_000
const freeSpaceCheckMs = 250
/** How often and how long to poll until the containers of removed tasks and of their backups are gone. */
const release = { checkMs: 250, maxWaitMs: 30_000 }

/** Identifies one volume of one move. */
type Copy = ArgsOf<'send'>

/** Returns the name of a move's staging volume, or the path of its staging directory if a bind mount is moved. */
function stagingName({ moveId, name }: Copy): string {
  return name.startsWith('/') ? stagingPath(name, moveId.slice(0, 12)) : stagingVolumeName(name, moveId)
}

const getSetAsideName = ({ moveId, name }: Copy) => setAsideName(name, moveId)

/**
 * Handles the leader's RPCs to list and move this node's volumes. Apart from `remove` and `removeUnchanged`, it
 * deletes only the files in staging volumes, the temporary copies made during a move.
 */
export class NodeVolumes {
  readonly #env: Env
  readonly #volumes: VolumesAndPaths
  readonly #containers: Pick<ContainerCache, 'list'>
  readonly #files: VolumeFiles
  /** The most recent RPC for each staging volume (the temporary copy made during a move), by volume name. */
  readonly #calls = new Map<string, { readonly abort: AbortController; readonly done: Promise<unknown> }>()

  readonly handlers: readonly Handler[] = [
    handle(volumeCalls.list, (args) => this.#list(args)),
    handle(volumeCalls.survey, async ({ name, readsContents }, { signal }) =>
      this.#files.survey((await this.#getSource(name)).Mountpoint, readsContents, signal),
    ),
    handle(volumeCalls.checkSource, ({ name }, { signal }) => this.#checkSource(name, signal)),
    handleStream(volumeCalls.send, async ({ name }, { signal }) => ({
      reply: null,
      output: await this.#send(name, signal),
    })),
    handle(volumeCalls.checkTarget, (args, context) =>
      this.#runExclusively(args, context, () => this.#checkTarget(args)),
    ),
    handle(volumeCalls.receive, (args, context) =>
      this.#runExclusively(args, context, (signal) => this.#receive(args, context.input, signal)),
    ),
    handle(volumeCalls.install, (args, context) =>
      this.#runExclusively(args, context, () => this.#install(args)),
    ),
    handle(volumeCalls.cleanUp, (args, context) =>
      this.#runExclusively(args, context, () => this.#cleanUp(args)),
    ),
  ]

  constructor(env: Env, engine: HostEngine, containers: Pick<ContainerCache, 'list'>) {
    this.#env = env
    this.#containers = containers
    this.#volumes = engine.kind === 'simulated' ? new SimulatedPaths(engine) : new VolumesAndPaths(engine)
    this.#files = engine.kind === 'simulated' ? simulatedFiles : hostFiles
  }

  /**
   * Fills a staging volume from a backup. A restore uses this in place of `receive`, and shares the other steps of a
   * move.
   * @param restore gets the name of the staging volume, and returns the path of the verified files in it.
   */
  fill(copy: Copy, signal: AbortSignal, restore: (staging: string, signal: AbortSignal) => Promise<string>) {
    return this.#runExclusively(copy, { signal }, async (until) => {
      const { Name, Mountpoint } = await this.#getStaging(copy)
      const ended = new AbortController()
      const restoring = withAnySignal([until, ended.signal], (any) =>
        this.#files.adopt(Mountpoint, () => restore(Name, any), copy.name.startsWith('/')),
      )
      const settled = Promise.allSettled([restoring])
      try {
        // Watch the free space during the restore, because a hostile node could have forged the sizes in the backup.
        while ((await inTime(this.#env, freeSpaceCheckMs, settled)) === undefined) {
          const { bytes, inodes } = this.#files.freeSpace(Mountpoint)
          if (bytes === 0 || inodes === 0)
            throw wrongState('the disk is almost full: free some space, or restore on another node')
        }
      } finally {
        ended.abort()
        await settled
      }
      await restoring
    })
  }

  /** Deletes a volume with its files, if it exists. @throws the engine's error if a container still has it. */
  async remove(name: string, signal: AbortSignal, keepsOthers = false): Promise<void> {
    await this.#volumes.removeEndedTasks(name, keepsOthers)
    const untilMs = this.#env.monotonicMs() + release.maxWaitMs
    while (this.#env.monotonicMs() < untilMs && (await this.#volumes.isHeldBySkep(name)))
      await sleep(this.#env, release.checkMs, signal)
    signal.throwIfAborted()
    await this.#volumes.remove(name)
  }

  /**
   * Deletes a leftover if it still has this stamp, or if there is no stamp and it is empty. Returns whether it did.
   * @throws the engine's error if a container has just got it.
   */
  async removeUnchanged({ name, stamp }: ArgsOf<'removeUnchanged'>, signal: AbortSignal): Promise<boolean> {
    const path = (await this.#findPlain(name))?.Mountpoint
    if (path === undefined || (await this.#files.readChangeTime(path)) === undefined) return false
    const isHeld = (await this.#volumes.users()).some(({ volumes, writable, taskId, isRunning }) => {
      const hasIt = volumes.includes(name) || writable.some((source) => isWithin(source, path))
      return hasIt && (isRunning || taskId === undefined)
    })
    if (isHeld) return false
    const isUnchanged =
      stamp === undefined
        ? await this.#files.isEmpty(path)
        : (await this.#files.survey(path, false, signal)).stamp === stamp
    // A move or a restore to this node is about to put other files under this name.
    const isArriving = (await this.#volumes.list()).some(
      ({ Name }) => isStagingVolume(Name) && Name.endsWith(`-${name}`),
    )
    if (!isUnchanged || isArriving) return false
    await this.#volumes.removeEndedTasks(name, true)
    signal.throwIfAborted()
    await this.#volumes.remove(name)
    return true
  }

  async #list({
    paths: dataPaths,
    leftPaths = [],
    skipSizes,
    names,
    stack,
  }: ArgsOf<'list'>): Promise<NodeVolume[]> {
    const [named, containers] = await Promise.all([this.#volumes.list(), this.#containers.list()])
    const users = toVolumeUsers(containers)
    const setAside = await Promise.all(dataPaths.map((path) => this.#volumes.setAsideFrom(path)))
    const volumes = [...named, ...setAside.flat(), ...(await this.#volumes.findPaths(leftPaths))]
      .filter(({ Name }) => names?.includes(Name) !== false)
      .filter(({ Name, Labels }) => stack === undefined || matchesStack(stack, Name, Labels?.[stackLabel]))
    const paths = skipSizes ? [] : volumes.filter(isPlainVolume).map(({ Mountpoint }) => Mountpoint)
    const sizes = await withDeadline(this.#env, measureTimeoutMs, (signal) =>
      this.#files.measure(paths, signal),
    )
    const sizeByPath = new Map(paths.map((path, at) => [path, sizes[at]]))
    const changeTimes = await Promise.all(
      volumes.map(async (volume) =>
        isPlainVolume(volume) ? this.#files.readChangeTime(volume.Mountpoint) : undefined,
      ),
    )
    return volumes.map(({ Name, Driver, Mountpoint, Labels, Options }, at) => {
      const holders = users.filter((user) => user.volumes.includes(Name))
      const changedAtMs = changeTimes[at]
      const stackName = Labels?.[stackLabel]
      const sizeBytes = sizeByPath.get(Mountpoint)?.bytes
      return {
        name: Name,
        driver: Name.startsWith('/') ? 'bind' : Driver,
        ...(Options && !isPlainVolume({ Driver, Options }) && { options: Options }),
        ...(sizeBytes !== undefined && { sizeBytes }),
        ...(stackName !== undefined && { stackName }),
        ...(changedAtMs !== undefined && { changedAtMs }),
        containers: holders.filter(({ taskId }) => taskId === undefined).map(({ name }) => name),
        taskIds: holders.flatMap(({ taskId }) => taskId ?? []),
      }
    })
  }

  /** Checks that a volume can be moved from this node. Its tasks are still running at this point. */
  async #checkSource(name: string, signal: AbortSignal) {
    const { Mountpoint, Labels } = await this.#getSource(name)
    await this.#requireUnused(name, { exceptByTasks: true })
    const [size] = await this.#files.measure([Mountpoint], signal)
    if (size === undefined) {
      throw wrongState(`cannot read ${Mountpoint}: skepd must run as root, on the same host as the engine`)
    }
    return { size, labels: Labels ?? {}, userMapping: await this.#volumes.userMapping() }
  }

  /** Checks that a volume can be moved to this node, and creates the staging volume with the source's labels. */
  async #checkTarget(args: ArgsOf<'checkTarget'>): Promise<{ needsReplace: boolean }> {
    const mapping = await this.#volumes.userMapping()
    if (args.userMapping !== undefined && (mapping !== args.userMapping || mapping === 'rootless')) {
      throw wrongState(
        `the files would get wrong owners (user mapping of the source: ${args.userMapping}; of the target: ${mapping})`,
      )
    }
    if ((await this.#findNonEmpty(args.name)) !== undefined && !args.replace) return { needsReplace: true }
    await this.#requireUnused(args.name, { exceptByTasks: true })
    const directory = args.isDryRun
      ? await this.#volumes.getDirectory(stagingName(args))
      : (await this.#volumes.ensure(stagingName(args), args.labels)).Mountpoint
    const { bytes, inodes } = args.size
    const freeSpace = this.#files.freeSpace(directory)
    if (freeSpace.bytes < bytes)
      throw wrongState(
        `the move needs ${formatBytes(bytes)}, but the disk has room for ${formatBytes(freeSpace.bytes)}`,
      )
    if (freeSpace.inodes < inodes)
      throw wrongState(
        `the move needs ${inodes} inodes, but the disk has room for ${freeSpace.inodes}: remove files there`,
      )
    return { needsReplace: false }
  }

  async #send(name: string, signal: AbortSignal): Promise<Readable> {
    const { Mountpoint } = await this.#getSource(name)
    await this.#requireUnused(name)
    return this.#files.pack(Mountpoint, signal)
  }

  async #receive(copy: Copy, archive: Readable, signal: AbortSignal): Promise<null> {
    await this.#files.stage(archive, (await this.#getStaging(copy)).Mountpoint, signal)
    return null
  }

  /** Installs the verified copy under the volume's name, and moves any existing files into another volume. */
  async #install(args: ArgsOf<'install'>): Promise<{ setAside?: string }> {
    const staging = await this.#getStaging(args)
    const state = await this.#files.getState(staging.Mountpoint)
    const setAside = getSetAsideName(args)
    if (state === 'incomplete') throw wrongState(`volume ${staging.Name} has no verified copy`)
    if (state === 'verified') {
      await this.#requireUnused(args.name)
      const old = await this.#findNonEmpty(args.name)
      if (old !== undefined && !args.replace)
        throw wrongState(`volume ${args.name} got files during the copy`)
      if ((await this.#volumes.find(args.name)) === undefined)
        await this.#files.noteCreation(staging.Mountpoint)
      const { Mountpoint } = await this.#volumes.ensure(args.name, staging.Labels)
      // Replace the volume's directory instead of recreating the volume, because the engine refuses to remove a volume
      // that a stopped container still refers to.
      if (old !== undefined)
        await this.#files.move(Mountpoint, (await this.#volumes.ensure(setAside, {})).Mountpoint)
      await this.#files.install(staging.Mountpoint, Mountpoint)
    } else if ((await this.#volumes.find(args.name)) === undefined) {
      throw wrongState(`volume ${args.name} was removed during the move`)
    }
    return (await this.#volumes.find(setAside)) === undefined ? {} : { setAside }
  }

  async #cleanUp(args: ArgsOf<'cleanUp'>): Promise<null> {
    if (args.undo) await this.#undoInstall(args)
    await this.#volumes.remove(stagingName(args))
    return null
  }

  /**
   * Returns the volume to its state before `#install`. It works even if `#install`, or an earlier undo, was
   * interrupted.
   */
  async #undoInstall(copy: Copy): Promise<void> {
    const { name } = copy
    const staging = await this.#findPlain(stagingName(copy))
    const setAside = await this.#findPlain(getSetAsideName(copy))
    const volume = await this.#findPlain(name)
    const isInstalled =
      staging !== undefined && (await this.#files.getState(staging.Mountpoint)) === 'installed'
    const isSetAside = setAside !== undefined && !(await this.#files.isEmpty(setAside.Mountpoint))
    if (isInstalled || isSetAside) await this.#requireUnused(name)
    if (isInstalled && volume !== undefined)
      await this.#files.uninstall(staging.Mountpoint, volume.Mountpoint)
    if (staging !== undefined) await this.#files.invalidate(staging.Mountpoint)
    if (isSetAside) {
      const { Mountpoint } = await this.#volumes.ensure(name, {})
      if (!(await this.#files.isEmpty(Mountpoint))) {
        throw wrongState(
          `its former files are in volume ${setAside.Name}, but it has new ones: remove the volume that you do not need`,
        )
      }
      await this.#files.move(setAside.Mountpoint, Mountpoint)
    }
    if (setAside !== undefined) await this.#volumes.remove(setAside.Name)
    if (volume === undefined) return
    await this.#files.ensureDirectory(volume.Mountpoint)
    const isNew = staging !== undefined && this.#files.wasCreated(staging.Mountpoint)
    const isReferenced = (await this.#volumes.users()).some(({ volumes }) => volumes.includes(name))
    if (isNew && !isReferenced && (await this.#files.isEmpty(volume.Mountpoint)))
      await this.#volumes.remove(name)
  }

  async #getSource(name: string): Promise<EngineVolume> {
    const volume = await (name.startsWith('/') ? this.#volumes.findDirectory(name) : this.#findPlain(name))
    if (volume === undefined)
      throw wrongState(
        `no such volume: ${name}. If you removed it, run ${quoteCommand(argv('skep volume forget', name))}`,
      )
    return volume
  }

  async #getStaging(copy: Copy): Promise<EngineVolume> {
    const volume = await this.#findPlain(stagingName(copy))
    if (volume === undefined) throw wrongState(`volume ${stagingName(copy)} was removed during the move`)
    return volume
  }

  async #findPlain(name: string): Promise<EngineVolume | undefined> {
    const volume = await this.#volumes.find(name)
    if (volume === undefined || isPlainVolume(volume)) return volume
    throw wrongState(
      `volume ${name} has another driver than local, or driver options, so Skep cannot copy it`,
    )
  }

  /** Returns the local volume that the move would overwrite, or undefined if it is missing or empty. */
  async #findNonEmpty(name: string): Promise<EngineVolume | undefined> {
    const volume = await this.#findPlain(name)
    if (volume === undefined) return undefined
    const isEmpty = await this.#files.isEmpty(volume.Mountpoint)
    return isEmpty ? undefined : volume
  }

  async #requireUnused(name: string, { exceptByTasks = false } = {}): Promise<void> {
    const containers = await this.#volumes.users()
    const listed = containers.filter(({ isRunning, taskId, volumes, writable }) => {
      if (!isRunning) return false
      if (exceptByTasks && taskId !== undefined) return false
      return [...volumes, ...writable].some((used) => used === name || isBelow(used, name))
    })
    const users = await this.#volumes.filterRunning(listed)
    if (users.length === 0) return
    const message = `volume ${name} is in use by container ${users.map((user) => user.name).join(', ')}`
    // If only tasks use the volume, the error is temporary, because the agent is about to stop them. A standalone
    // container has to be stopped by the user.
    if (users.every(({ taskId }) => taskId !== undefined)) throw new SwarmError('Unavailable', message)
    throw wrongState(`${message}: stop it first`)
  }

  /**
   * Runs `work` as the only RPC on a staging volume (the temporary copy made during a move). Any earlier RPC is aborted
   * first, because one from a leader that has since died could stay open.
   */
  async #runExclusively<T>(
    copy: Copy,
    { signal }: Pick<CallContext, 'signal'>,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const key = stagingName(copy)
    const previous = this.#calls.get(key)
    previous?.abort.abort()
    const abort = new AbortController()
    signal.addEventListener('abort', () => abort.abort())
    const done = Promise.allSettled([previous?.done]).then(() => work(abort.signal))
    this.#calls.set(key, { abort, done })
    try {
      return await done
    } finally {
      if (this.#calls.get(key)?.done === done) this.#calls.delete(key)
    }
  }
}
