import { splitIntoChunks } from '../../../env/chunks.js'
import { inTime, withDeadline } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import { groupBy } from '../../../env/group-by.js'
import type { DiskSpace } from '../../../env/io.js'
import { usedPercent } from '../../../model/nodes/disk.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import { imageKey } from '../../../model/images/image-reference.js'
import type { TaskReport } from '../../../model/objects.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { maxImageNames } from '../../../wire/index.js'
import type { PruneReport } from '../../../wire/calls/prune-call.js'
import type { EngineDisk, EngineSizes, PulledImage } from '../../executor/engine-disk.js'
import type { AssignedTask } from '../../executor/interface.js'
import type { SessionClient } from '../session-client.js'

/** How long to wait for a session and the leader's response. */
const queryTimeoutMs = 15_000
const queryAgainMs = 1000
const sizesTimeoutMs = 15_000
/** How long `prune` waits for running image pulls to finish. */
const pullsTimeoutMs = 10_000
const pullsPollMs = 100

/** The images that Skep has built, and that this node stores so that other nodes can copy them. */
export interface StoredImages {
  /**
   * Deletes the images that no recent service spec uses. A dry run only lists them.
   * @param findUnneeded returns the digests that no service needs.
   */
  prune(
    findUnneeded: (digests: readonly string[]) => Promise<readonly string[]>,
    dryRun: boolean,
  ): Promise<Pick<PruneReport, 'builds' | 'storedBytes'> & { readonly freedBytes: number }>
}

/** The parts of the agent that the `Cleaner` uses. */
export interface CleanerHost {
  readonly engine: EngineDisk
  readonly stored: StoredImages | undefined
  readonly session: () => Pick<SessionClient, 'send'> | undefined
  readonly tasks: () => readonly LocalTask[]
  /** Measures the disk with the engine's images. Undefined if it is not on this host. */
  readonly measure: () => DiskSpace | undefined
  readonly isUnderPressure: () => boolean
  readonly stopped: AbortSignal
}

interface Cleaned {
  readonly done: readonly CleaningStep[]
  readonly warnings: string[]
  /** True if the cleaning stopped early, because an image pull was running. */
  readonly isInterrupted: boolean
}

export interface LocalTask {
  readonly task: Pick<AssignedTask, 'spec' | 'serviceId' | 'slot'>
  readonly status: Pick<TaskReport, 'state' | 'timestampMs' | 'container'>
}

/** One removal that frees disk space. */
type CleaningStep = { readonly image: PulledImage } | { readonly container: string }

/**
 * Frees disk space on this node. It removes the images that Skep has pulled and no service needs any longer, which it
 * learns from the leader. Under disk pressure, it also removes the containers of old tasks. Calls must not overlap. See
 * "Disks" in ../DESIGN.md.
 */
export class Cleaner {
  readonly #env: Env
  readonly #host: CleanerHost
  #query = 0
  #onResponse: ((names: readonly string[]) => void) | undefined

  constructor(env: Env, host: CleanerHost) {
    this.#env = env
    this.#host = host
  }

  /** Receives the leader's response to an `images-query` message: the names that some service still needs. */
  onNeeded(query: number, names: readonly string[]): void {
    if (query === this.#query) this.#onResponse?.(names)
  }

  /**
   * Removes unneeded images and containers, one by one, until `isEnough` returns true.
   * @throws {SwarmError} Unavailable if the engine or the managers do not respond.
   */
  async clean(isEnough: () => boolean): Promise<Cleaned> {
    const { engine, tasks, isUnderPressure, stopped } = this.#host
    const done: CleaningStep[] = []
    const warnings: string[] = []
    for (const step of await this.#plan()) {
      // Layers are shared, so only a new measurement tells what a removal has freed.
      if (stopped.aborted || isEnough()) break
      // Podman fails a pull if a layer that it reuses is removed. Under disk pressure, the pull would fail anyway.
      if (engine.isPulling && !isUnderPressure()) return { done, warnings, isInterrupted: true }
      if ('image' in step && isAssigned(step.image, tasks())) continue
      const what =
        'image' in step ? `the image ${getImageName(step.image)}` : `the container ${step.container}`
      try {
        if ('image' in step) await engine.removeImage(step.image)
        else await engine.removeContainer(step.container)
        this.#env.log.info({}, `removed ${what} to free disk space`)
        done.push(step)
      } catch (error) {
        warnings.push(`could not remove ${what}: ${errorText(error)}`)
      }
    }
    return { done, warnings, isInterrupted: false }
  }

  /** Removes everything unneeded, including stored builds. A dry run only lists it. @throws like `clean`. */
  async prune(dryRun: boolean): Promise<PruneReport> {
    const { measure } = this.#host
    const disk = measure()
    const stored = await this.#pruneStored(dryRun)
    const sizes = await this.#measureSizes()
    if (!dryRun) await this.#awaitPulls()
    const before = measure()
    const { done, warnings, isInterrupted }: Cleaned = dryRun
      ? { done: await this.#plan(), warnings: [], isInterrupted: false }
      : await this.clean(() => false)
    const images = done.filter((step) => 'image' in step).map((step) => step.image)
    const after = measure()

    let freedBytes: number | undefined
    if (dryRun) {
      if (sizes) freedBytes = images.reduce((sum, { id }) => sum + (sizes.imageBytes.get(id) ?? 0), 0)
    } else if (before && after) {
      freedBytes = done.length === 0 ? 0 : Math.max(0, after.freeBytes - before.freeBytes)
    }
    if (isInterrupted) warnings.push('some images stay, because a pull is running')
    return {
      ...(disk && { usedPercent: Math.round(usedPercent(disk)) }),
      images: images.map(getImageName),
      builds: stored.builds,
      storedBytes: stored.storedBytes,
      containers: done.length - images.length,
      ...(freedBytes !== undefined && { freedBytes: freedBytes + stored.freedBytes }),
      ...(sizes && { kept: { volumeBytes: sizes.volumeBytes, buildCacheBytes: sizes.buildCacheBytes } }),
      warnings,
    }
  }

  /** Prunes the stored builds, and tells the leader which ones are gone. */
  async #pruneStored(dryRun: boolean): ReturnType<StoredImages['prune']> {
    const { stored, session } = this.#host
    if (stored === undefined) return { builds: [], storedBytes: 0, freedBytes: 0 }
    const result = await stored.prune((digests) => this.#findUnneeded(digests), dryRun)
    if (dryRun) return result
    for (const digests of splitIntoChunks(result.builds, maxImageNames))
      session()?.send({ type: 'images-pruned', digests: [...digests] })
    return result
  }

  async #measureSizes(): Promise<EngineSizes | undefined> {
    try {
      return await withDeadline(this.#env, sizesTimeoutMs, (signal) => this.#host.engine.sizes(signal))
    } catch (error) {
      this.#env.log.warn({ err: error }, "could not add up the engine's data")
      return undefined
    }
  }

  async #awaitPulls(): Promise<void> {
    for (let ms = 0; this.#host.engine.isPulling && ms < pullsTimeoutMs; ms += pullsPollMs)
      await sleep(this.#env, pullsPollMs)
  }

  async #plan(): Promise<readonly CleaningStep[]> {
    const { engine, tasks, isUnderPressure } = this.#host
    // Remove the containers of ended tasks only under disk pressure, because their logs are lost with them.
    const containers = await engine.removableContainers(
      isUnderPressure() ? listOldEndedContainers(tasks()) : [],
    )
    const idle = (await engine.pulledImages()).filter(
      (image) => image.containers.every((id) => containers.includes(id)) && !isAssigned(image, tasks()),
    )
    const unneeded = new Set(await this.#findUnneeded(idle.flatMap(listKeys)))
    const removable = idle.filter((image) => listKeys(image).every((name) => unneeded.has(name)))
    return orderSteps(removable, containers)
  }

  async #findUnneeded(names: readonly string[]): Promise<readonly string[]> {
    const needed = new Set<string>()
    for (const chunk of splitIntoChunks(names, maxImageNames))
      for (const name of await this.#ask(chunk)) needed.add(name)
    return names.filter((name) => !needed.has(name))
  }

  /**
   * Asks the leader which of the images a service needs. It resends the query until it gets a response, because
   * messages are dropped while no session is open.
   */
  async #ask(names: readonly string[]): Promise<readonly string[]> {
    const { session, stopped } = this.#host
    const query = ++this.#query
    const response = new Promise<readonly string[]>((resolve) => (this.#onResponse = resolve))
    for (let ms = 0; ms < queryTimeoutMs && !stopped.aborted; ms += queryAgainMs) {
      session()?.send({ type: 'images-query', query, names: [...names] })
      const needed = await inTime(this.#env, queryAgainMs, response)
      if (needed !== undefined) return needed
    }
    throw new SwarmError(
      'Unavailable',
      'the swarm has no leader that could say which images are needed, so none was removed',
    )
  }
}

const getImageName = ({ id, names }: PulledImage): string => names[0] ?? id

const hasEnded = ({ status }: LocalTask) => status.state > TaskState.Running

/** Returns every name by which a spec can refer to the image, in the form of `imageKey`. */
const listKeys = ({ id, names }: PulledImage): readonly string[] => [imageKey(id), ...names]

/** Whether a task that has not ended uses the image. It may have no container yet. */
function isAssigned(image: PulledImage, tasks: readonly LocalTask[]): boolean {
  const keys = listKeys(image)
  const unfinished = tasks.filter((localTask) => !hasEnded(localTask))
  return unfinished.some(({ task }) => keys.includes(imageKey(task.spec.ContainerSpec?.Image ?? '')))
}

/**
 * Returns the containers of ended tasks, oldest first. Leaves out the newest one of each slot (replica), because its
 * log says why the task ended.
 */
function listOldEndedContainers(tasks: readonly LocalTask[]): readonly string[] {
  const ended = tasks
    .filter((localTask) => hasEnded(localTask) && localTask.status.container !== undefined)
    .sort((a, b) => a.status.timestampMs - b.status.timestampMs)
  const slots = groupBy(ended, ({ task }) => `${task.serviceId}.${task.slot}`)
  const latest = new Set(Array.from(slots.values(), (ofSlot) => ofSlot.at(-1)))
  const older = ended.filter((localTask) => !latest.has(localTask))
  return older.map(({ status }) => status.container?.containerId).filter((id) => id !== undefined)
}

/**
 * Orders the removals, the most dispensable first. Images without containers come first. Then comes each container,
 * followed by its image if no other container uses that image.
 * @param images the images that no service needs, least recently used first.
 * @param containers the containers that may be removed, oldest first.
 */
function orderSteps(images: readonly PulledImage[], containers: readonly string[]): readonly CleaningStep[] {
  const steps: CleaningStep[] = []
  for (const image of images) {
    if (image.containers.length === 0) steps.push({ image })
  }
  const removed = new Set<string>()
  for (const container of containers) {
    steps.push({ container })
    removed.add(container)
    for (const image of images) {
      const wasLastUser =
        image.containers.includes(container) && image.containers.every((id) => removed.has(id))
      if (wasLastUser) steps.push({ image })
    }
  }
  return steps
}
