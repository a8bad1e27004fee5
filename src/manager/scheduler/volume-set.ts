import { getOrInsert } from '../../env/maps.js'
import { ownValue } from '../../env/own.js'
import { isExclusive, isReleasing, findNodePlugin } from '../../model/volumes/cluster-volumes.js'
import {
  getHostname,
  type Node,
  type Task,
  type TaskVolume,
  type Volume,
  type VolumePublishStatus,
} from '../../model/objects.js'
import type { Topology } from '../../model/spec/index.js'
import { isDead } from '../../model/tasks/task-predicates.js'
import { findUncertainty } from '../policy/cluster-volumes.js'
import type { View } from '../../store/schema.js'

/** A mount of a cluster volume. */
export interface ClusterMount {
  /** The name of a volume, or `group:NAME` for any volume in that group. */
  readonly source: string
  readonly target: string
  readonly readOnly: boolean
}

interface Use {
  readonly nodeId: string
  readonly readOnly: boolean
}

const nobody: ReadonlyMap<string, Use> = new Map()

/** Returns a task's mounts of cluster volumes. */
export function listClusterMounts({ spec }: Pick<Task, 'spec'>): readonly ClusterMount[] {
  return (spec.ContainerSpec?.Mounts ?? [])
    .filter(({ Type }) => Type === 'cluster')
    .map(({ Source = '', Target = '', ReadOnly = false }) => ({
      source: Source,
      target: Target,
      readOnly: ReadOnly,
    }))
}

/**
 * Tracks which tasks use each cluster volume, and chooses volumes for new tasks. A chosen volume counts as in use
 * immediately, before the assignment is committed.
 * Behaviour: moby/swarmkit manager/scheduler/volumes.go. Unlike in swarmkit, every mount of a task must find a volume,
 * not just one.
 */
export class VolumeSet {
  readonly #view: Pick<View, 'volumes' | 'nodes'>
  /** Uses of volumes, by volume ID and then task ID. */
  readonly #uses = new Map<string, Map<string, Use>>()
  readonly #volumesOfTask = new Map<string, readonly string[]>()
  /** The volumes that `assumeReleased` pretends are detached from a node, as `VOLUME_ID NODE_ID` strings. */
  readonly #released = new Set<string>()

  constructor(view: Pick<View, 'volumes' | 'nodes'>) {
    this.#view = view
  }

  /** Records the volumes that a task currently uses. */
  setTask(task: Task): void {
    const { nodeId } = task
    const volumes = task.assignment?.volumes
    const isThere = !isDead(task) && nodeId !== undefined
    if (isThere && volumes !== undefined) this.#use(task, volumes, nodeId)
    else this.removeTask(task.id)
  }

  removeTask(taskId: string): void {
    // Fast path, because few clusters use cluster volumes.
    if (this.#volumesOfTask.size === 0) return
    for (const volumeId of this.#volumesOfTask.get(taskId) ?? []) this.#uses.get(volumeId)?.delete(taskId)
    this.#volumesOfTask.delete(taskId)
  }

  /**
   * For what-if checks: pretends that the task's volumes have been detached from its node. A volume stays attached if
   * another task in this set uses it on that node.
   */
  assumeReleased({ assignment: { volumes = [] } = {}, nodeId }: Task): void {
    for (const { id } of volumes)
      if (!this.#listUses(id).some((use) => use.nodeId === nodeId)) this.#released.add(`${id} ${nodeId}`)
  }

  /** Whether every mount finds a volume that can be used on the node. */
  fits(mounts: readonly ClusterMount[], node: Node): boolean {
    return this.#choose(mounts, node) !== undefined
  }

  /** Chooses volumes for a task's mounts and marks them as used. Returns undefined if a mount finds no volume. */
  claim(task: Task, mounts: readonly ClusterMount[], node: Node): readonly TaskVolume[] | undefined {
    const chosen = this.#choose(mounts, node)
    if (chosen !== undefined) this.#use(task, chosen, node.id)
    return chosen
  }

  /** Explains to users why the mounts cannot be satisfied on the node. */
  explain(mounts: readonly ClusterMount[], node: Node): readonly string[] {
    return mounts.flatMap((mount) => {
      const candidates = this.#candidates(mount.source)
      if (candidates.length === 0) return [`there is no cluster volume ${mount.source}`]
      const reasons = candidates.map((volume) => this.#obstacle(volume, mount, node, []))
      if (reasons.includes(undefined)) return []
      return candidates.map(({ spec }, at) => `cluster volume ${spec.Name} ${reasons[at] ?? ''}`)
    })
  }

  #listUses(volumeId: string): readonly Use[] {
    return [...(this.#uses.get(volumeId) ?? nobody).values()]
  }

  #use({ id, spec }: Pick<Task, 'id' | 'spec'>, volumes: readonly TaskVolume[], nodeId: string): void {
    this.removeTask(id)
    const readOnlyTargets = new Set(
      listClusterMounts({ spec })
        .filter(({ readOnly }) => readOnly)
        .map(({ target }) => target),
    )
    for (const { id: volumeId, target } of volumes) {
      getOrInsert(this.#uses, volumeId, () => new Map()).set(id, {
        nodeId,
        readOnly: readOnlyTargets.has(target),
      })
    }
    this.#volumesOfTask.set(
      id,
      volumes.map((volume) => volume.id),
    )
  }

  #choose(mounts: readonly ClusterMount[], node: Node): readonly TaskVolume[] | undefined {
    const chosen: TaskVolume[] = []
    for (const mount of mounts) {
      const taken = chosen.map(({ id }) => id)
      const volume = this.#candidates(mount.source).find(
        (candidate) => this.#obstacle(candidate, mount, node, taken) === undefined,
      )
      if (volume === undefined) return undefined
      chosen.push({ id: volume.id, source: mount.source, target: mount.target })
    }
    return chosen
  }

  #candidates(source: string): readonly Volume[] {
    if (!source.startsWith(groupPrefix)) {
      return this.#view.volumes.by('name', source.toLowerCase()).filter(({ spec }) => spec.Name === source)
    }
    const group = source.slice(groupPrefix.length)
    return this.#view.volumes.list().filter(({ spec }) => spec.Group === group)
  }

  /**
   * Returns the reason why the volume cannot be used for this mount on this node, or undefined if it can.
   * @param taken IDs of the volumes chosen for the task's other mounts.
   */
  #obstacle(volume: Volume, mount: ClusterMount, node: Node, taken: readonly string[]): string | undefined {
    const { spec, info } = volume
    if (volume.pendingDelete === true) return 'is being removed'
    const uncertainty = findUncertainty(this.#view, volume)
    if (uncertainty !== undefined) return uncertainty.text
    if (spec.Availability !== undefined && spec.Availability !== 'active')
      return `has availability ${spec.Availability}`
    if (info === undefined) return withError('is not created yet', volume.error)
    const own = findNodePlugin(node, volume)
    if (own === undefined) return `needs the CSI plugin ${spec.Driver.Name} on the node`
    if (!isReachable(own.AccessibleTopology, info.accessibleTopology))
      return 'cannot be reached from the node'
    const uses = this.#listUses(volume.id)
    const others = (volume.publishStatus ?? []).filter(
      ({ nodeId }) => nodeId !== node.id && !this.#released.has(`${volume.id} ${nodeId}`),
    )
    const owner = findOwner(volume, uses, mount, others)
    if (owner !== undefined) return this.#describeOwner(owner)
    const { Scope, Sharing } = spec.AccessMode ?? {}
    if (Scope !== 'multi' && uses.some(({ nodeId }) => nodeId !== node.id)) return 'is in use on another node'
    if (Sharing === undefined || Sharing === 'none') {
      if (uses.length > 0 || taken.includes(volume.id)) return 'is in use, and not to be shared'
    }
    if (Sharing === 'readonly' && !mount.readOnly) return 'may only be mounted read-only'
    if (Sharing === 'onewriter' && !mount.readOnly && uses.some(({ readOnly }) => !readOnly)) {
      return 'has its one writer already'
    }
    return undefined
  }

  #describeOwner(status: VolumePublishStatus): string {
    const node = this.#view.nodes.get(status.nodeId)
    const name = node === undefined ? status.nodeId : getHostname(node)
    if (node?.status.state === 'down' && status.state !== 'pending-controller-unpublish')
      return `is held by ${name}, which is down: if it will not return, switch it off and remove the node`
    return withError(`is ${isReleasing(status) ? 'being released from' : 'in use on'} ${name}`, status.error)
  }
}

/** Finds another node that may still write to the volume, and so must release it before `mount` can use it. */
function findOwner(
  volume: Volume,
  uses: readonly Use[],
  mount: ClusterMount,
  others: readonly VolumePublishStatus[],
): VolumePublishStatus | undefined {
  if (isExclusive(volume)) return others[0]
  if (volume.spec.AccessMode?.Sharing !== 'onewriter' || mount.readOnly) return undefined
  // Wait for any node that still has the volume attached after its tasks have ended, because one of those tasks may
  // have been the single writer.
  return others.find((status) => !uses.some((use) => use.nodeId === status.nodeId))
}

function withError(text: string, error: string | undefined): string {
  return error === undefined ? text : `${text}: ${error}`
}

const groupPrefix = 'group:'

/** Whether a node's CSI topology (`own`) can reach a volume. Always true if the node or the volume has no topology. */
function isReachable(own: Topology | undefined, accessible: readonly Topology[]): boolean {
  if (own === undefined || accessible.length === 0) return true
  return accessible.some(({ Segments = {} }) =>
    Object.entries(Segments).every(([name, segment]) => ownValue(own.Segments, name) === segment),
  )
}
