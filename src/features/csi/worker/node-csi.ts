import { isDeepStrictEqual } from 'node:util'
import { abortable } from '../../../env/abortable.js'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { AssignedTask } from '../../../model/tasks/assigned-task.js'
import {
  isVolumePlugin,
  type AttachedVolume,
  type CsiVolume,
} from '../../../model/volumes/cluster-volumes.js'
import { errorText, wrongState } from '../../../model/errors.js'
import type { NodeDescription } from '../../../model/spec/index.js'
import { handle, type Handler } from '../../../wire/rpc/index.js'
import type { ClusterVolumeMounts, WorkerContext } from '../../../worker/agent/part.js'
import { listAttachedVolumes } from '../../../worker/agent/task-volumes.js'
import { TaskError } from '../../../worker/executor/interface.js'
import { csiCalls } from '../calls.js'
import type { CsiPlugin, ListCsiPlugins } from './plugin.js'
import { VolumeCalls } from './volume-calls.js'

/** Timeout for a mount or unmount. It is long, because the first mount may have to format a large disk. */
const mountTimeoutMs = 120_000
/** How long a leaving node waits for its unmounts. */
const leaveTimeoutMs = 10_000
const infoTimeoutMs = 10_000

type PluginInfo = NonNullable<NodeDescription['CSIInfo']>[number]

type RequireUnused = WorkerContext['requireUnused']

/** This node's CSI plugins, and the cluster volumes that they mount. */
export class NodeCsi implements ClusterVolumeMounts {
  readonly #env: Env
  readonly #listPlugins: ListCsiPlugins
  /** The volumes that might currently be mounted on this node, by ID. */
  readonly #volumes = new Map<string, CsiVolume>()
  readonly #hostPaths = new Map<string, string>()
  /** Keeps the mounts and unmounts of each volume in order. */
  readonly #queues = new Map<string, SerialQueue>()
  #infos: readonly PluginInfo[] = []

  constructor(env: Env, listPlugins: ListCsiPlugins) {
    this.#env = env
    this.#listPlugins = listPlugins
  }

  get description(): Pick<NodeDescription, 'CSIInfo'> {
    return this.#infos.length === 0 ? {} : { CSIInfo: this.#infos }
  }

  async refresh(): Promise<boolean> {
    try {
      const plugins = (await this.#listPlugins()).filter(({ roles }) => roles.includes('node'))
      const infos = (await Promise.all(plugins.map((plugin) => this.#fetchNodeInfo(plugin)))).flat()
      const before = this.#infos
      this.#infos = infos.toSorted((a, b) => (a.PluginName ?? '').localeCompare(b.PluginName ?? ''))
      return !isDeepStrictEqual(before, this.#infos)
    } catch (error) {
      // Debug level is enough here: if the engine is down, the agent already reports that.
      this.#env.log.debug({ err: error }, 'cannot list the CSI plugins')
      return false
    }
  }

  /** Returns the handlers for the CSI requests that the leader sends to this node. */
  handlers(requireUnused: RequireUnused): readonly Handler[] {
    const controller = (volume: CsiVolume, signal: AbortSignal) => this.#calls(volume, 'controller', signal)
    return [
      handle(csiCalls.create, async (volume, { signal }) => (await controller(volume, signal)).create()),
      handle(csiCalls.delete, async (volume, { signal }) => {
        await (await controller(volume, signal)).delete()
        return null
      }),
      handle(csiCalls.attach, async ({ volume, pluginNodeId }, { signal }) =>
        (await controller(volume, signal)).attach(pluginNodeId),
      ),
      handle(csiCalls.detach, async ({ volume, pluginNodeId }, { signal }) => {
        await (await controller(volume, signal)).detach(pluginNodeId)
        return null
      }),
      handle(csiCalls.unmount, async (volume, { signal }) => {
        await this.#unmount(volume, requireUnused, signal)
        return null
      }),
      handle(csiCalls.confirm, async ({ volume, taskIds }, { signal }) => {
        await requireUnused(volume.id, signal, taskIds)
        const plugin = await this.#getPlugin(volume, 'node')
        if (plugin === undefined) return null
        if (taskIds.length === 0) await this.#unmount(volume, requireUnused, signal)
        return (await plugin.call('Node/NodeGetInfo', {}, signal)).nodeId
      }),
    ]
  }

  async mountAll({ clusterVolumes }: AssignedTask, signal: AbortSignal): Promise<void> {
    // The leader has not attached the task's volumes yet, so wait until the caller aborts.
    if (clusterVolumes === undefined) return abortable(signal, new Promise(() => undefined))
    if ('error' in clusterVolumes) throw new TaskError(clusterVolumes.error, { temporary: true })
    for (const volume of clusterVolumes.attached) {
      await this.#mount(volume, signal).catch((error: unknown) => {
        const text = `cannot mount cluster volume ${volume.spec.Name}: ${errorText(error)}`
        throw new TaskError(text, { temporary: true, cause: error })
      })
    }
  }

  /** Mounts a volume on the host, unless it is mounted. @throws {SwarmError} with the plugin's error. */
  #mount(volume: AttachedVolume, signal: AbortSignal): Promise<void> {
    return this.#serially(volume, signal, async (calls) => {
      this.#volumes.set(volume.id, volume)
      this.#hostPaths.set(volume.id, await calls.mount(volume.publishContext))
    })
  }

  hostPath(volumeId: string): string | undefined {
    return this.#hostPaths.get(volumeId)
  }

  note(tasks: readonly AssignedTask[]): void {
    for (const volume of tasks.flatMap(listAttachedVolumes)) this.#volumes.set(volume.id, volume)
  }

  /**
   * Unmounts all volumes when the node leaves the swarm, once `removed` says that its containers are gone. This has its
   * own timeout, because stopping a slow container may already have used up the caller's.
   */
  async unmountAll(removed: Promise<void>): Promise<void> {
    await withDeadline(this.#env, leaveTimeoutMs, (signal) =>
      Promise.all(
        [...this.#volumes.values()].map((volume) =>
          this.#unmount(volume, () => removed, signal).catch((error: unknown) => {
            const fields = { volume: volume.spec.Name, err: error }
            this.#env.log.warn(fields, 'could not unmount a cluster volume')
          }),
        ),
      ),
    )
  }

  #unmount(volume: CsiVolume, requireUnused: RequireUnused, signal: AbortSignal): Promise<void> {
    return this.#serially(volume, signal, async (calls) => {
      await requireUnused(volume.id, signal)
      await calls.unmount()
      this.#volumes.delete(volume.id)
      this.#hostPaths.delete(volume.id)
    })
  }

  /**
   * Runs `work` after all earlier operations on the volume. Once `work` has started, aborting `signal` rejects the
   * returned promise but lets `work` finish. If we cancelled a mount, the plugin might still complete it after the next
   * unmount.
   */
  #serially(
    volume: CsiVolume,
    signal: AbortSignal,
    work: (calls: VolumeCalls) => Promise<void>,
  ): Promise<void> {
    const queue = this.#queues.get(volume.id) ?? new SerialQueue()
    this.#queues.set(volume.id, queue)
    const done = queue.run(() =>
      withDeadline(this.#env, mountTimeoutMs, async (deadline) => {
        const calls = await this.#calls(volume, 'node', deadline)
        signal.throwIfAborted()
        await work(calls)
      }),
    )
    return abortable(
      signal,
      done.finally(() => queue.isEmpty && this.#queues.delete(volume.id)),
    )
  }

  async #getPlugin(volume: CsiVolume, role: CsiPlugin['roles'][number]): Promise<CsiPlugin | undefined> {
    const plugins = await this.#listPlugins()
    return plugins.find(({ name, roles }) => isVolumePlugin(volume, name) && roles.includes(role))
  }

  async #calls(
    volume: CsiVolume,
    role: CsiPlugin['roles'][number],
    signal: AbortSignal,
  ): Promise<VolumeCalls> {
    const plugin = await this.#getPlugin(volume, role)
    if (plugin !== undefined) return new VolumeCalls(plugin, volume, signal)
    const where = role === 'node' ? 'this node' : 'every manager'
    throw wrongState(`there is no CSI plugin ${volume.spec.Driver.Name}; install and enable it on ${where}`)
  }

  /**
   * Calls the plugin's `NodeGetInfo`. On failure, returns an empty list, so that tasks that need the plugin are not
   * scheduled on this node.
   */
  async #fetchNodeInfo(plugin: CsiPlugin): Promise<readonly PluginInfo[]> {
    try {
      const { nodeId, maxVolumesPerNode, topology } = await withDeadline(this.#env, infoTimeoutMs, (signal) =>
        plugin.call('Node/NodeGetInfo', {}, signal),
      )
      return [
        {
          PluginName: plugin.name,
          NodeID: nodeId,
          ...(maxVolumesPerNode > 0 && { MaxVolumesPerNode: maxVolumesPerNode }),
          ...(topology !== null && { AccessibleTopology: topology }),
        },
      ]
    } catch (error) {
      this.#env.log.warn({ err: error }, 'a CSI plugin does not work; retrying later')
      return []
    }
  }
}
