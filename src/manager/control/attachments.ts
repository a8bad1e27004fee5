import { newId } from '../../env/id.js'
import type { Env } from '../../env/env.js'
import { clusterError } from '../../model/errors.js'
import type { Task } from '../../model/objects.js'
import { isRunning } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { awaitState, type Store, type View } from '../../store/store.js'
import { findNetwork } from './lookup.js'

/** A request to attach a standalone container to a swarm network. */
export interface AttachmentRequest {
  readonly nodeId: string
  readonly containerId: string
  /** DNS names of the container. */
  readonly names: readonly string[]
  /** Name or ID of the network. */
  readonly network: string
  /** Addresses that the user requested, without a prefix length. If empty, the allocator chooses. */
  readonly addresses: readonly string[]
}

export interface NetworkIdentity {
  readonly id: string
  readonly name: string
}

/** How long a node waits for an attachment. Behaviour: moby daemon/cluster/networks.go. */
const timeoutMs = 10_000

/**
 * Attaches standalone containers to attachable networks. Each attachment is stored as a task that belongs to no service
 * and reserves the container's addresses.
 */
export class Attachments {
  readonly #env: Env
  readonly #store: Store

  constructor(env: Env, store: Store) {
    this.#env = env
    this.#store = store
  }

  /**
   * Looks up a network by name, ID or ID prefix on behalf of a worker, since workers cannot read the Raft store.
   * @throws {SwarmError} NotFound; InvalidArgument if `ref` is ambiguous.
   */
  find(ref: string): NetworkIdentity {
    const { id, spec } = findNetwork(this.#store.view, ref)
    return { id, name: spec.Name }
  }

  /**
   * Creates an attachment task for the container, and returns it once it has addresses.
   * @throws {SwarmError} NotFound; PermissionDenied if the network is not attachable; FailedPrecondition if the address
   * is in use, none is free, or the node has too many attachments; Unavailable if the allocator times out.
   * Behaviour: moby/swarmkit manager/resourceapi/allocator.go, AttachNetwork.
   */
  async attach({ nodeId, containerId, names, network: ref, addresses }: AttachmentRequest): Promise<Task> {
    const id = newId(this.#env)
    await this.#store.update((tx) => {
      const network = findNetwork(tx, ref)
      if (network.spec.Attachable !== true) {
        throw clusterError('PermissionDenied', `network ${ref} not manually attachable`)
      }
      const aliases = checkNames(tx, nodeId, id, names)
      tx.create('tasks', {
        id,
        spec: {
          NetworkAttachmentSpec: { ContainerID: containerId },
          Networks: [{ Target: network.id, Aliases: aliases }],
          Runtime: 'attachment',
        },
        slot: 0,
        nodeId,
        serviceAnnotations: { name: '', labels: {} },
        status: { state: TaskState.New, timestampMs: tx.nowMs, message: 'created' },
        desiredState: TaskState.Running,
        networks: [{ networkId: network.id, addresses, aliases }],
      })
    })
    const task = await this.#allocated(id)
    if (task?.status.state === TaskState.Running) return task
    await this.detach(nodeId, id)
    if (task?.status.err !== undefined) throw clusterError('FailedPrecondition', task.status.err)
    throw clusterError('Unavailable', `network ${ref} gives no address`)
  }

  /**
   * Replaces the DNS names of an attached container.
   * @throws {SwarmError} NotFound; FailedPrecondition if the node's attachments would exceed their size limit.
   */
  async rename(nodeId: string, id: string, containerId: string, names: readonly string[]): Promise<void> {
    await this.#store.update((tx) => {
      const task = findAttachment(tx, nodeId, id)
      if (task === undefined) throw clusterError('NotFound', `attachment ${id} not found`)
      const aliases = checkNames(tx, nodeId, id, names)
      tx.update('tasks', id, {
        spec: { ...task.spec, NetworkAttachmentSpec: { ContainerID: containerId } },
        networks: task.networks.map((network) => ({ ...network, aliases })),
      })
    })
  }

  /** Removes an attachment, which frees its addresses. Does nothing if the attachment does not exist. */
  async detach(nodeId: string, id: string): Promise<void> {
    await this.#store.update((tx) => {
      if (findAttachment(tx, nodeId, id) !== undefined) tx.remove('tasks', id)
    })
  }

  /** The attachments of a node, or of one of its containers. */
  list(nodeId: string, containerId?: string): readonly Task[] {
    const attachments = this.#store.view.tasks.by('node', nodeId).filter(isAttachment)
    if (containerId === undefined) return attachments
    return attachments.filter(({ spec }) => spec.NetworkAttachmentSpec?.ContainerID === containerId)
  }

  /** Waits until the allocator has assigned the task's addresses or reported an error, or until the timeout expires. */
  async #allocated(id: string): Promise<Task | undefined> {
    const { view } = this.#store
    const isSettled = (task: Task | undefined) =>
      task === undefined || isRunning(task) || task.status.err !== undefined
    await awaitState(this.#env, this.#store, timeoutMs, () => isSettled(view.tasks.get(id)))
    return view.tasks.get(id)
  }
}

/**
 * Caps the total size of one node's attachments, because managers must store and distribute all their DNS names. It
 * allows about 3,000 attachments.
 */
const maxBytesPerNode = 1024 * 1024
const estimateBytes = (names: readonly string[]) => names.reduce((sum, name) => sum + name.length + 16, 256)

/**
 * Drops names with whitespace or control characters, which would otherwise appear in DNS responses on other nodes.
 * @throws {SwarmError} FailedPrecondition if the node's attachments would exceed `maxBytesPerNode`.
 */
function checkNames(view: View, nodeId: string, id: string, names: readonly string[]): readonly string[] {
  const usable = names.filter((name) => /^[^\p{C}\p{Z}]+$/u.test(name))
  let bytes = estimateBytes(usable)
  for (const task of view.tasks.by('node', nodeId)) {
    if (isAttachment(task) && task.id !== id) bytes += estimateBytes(task.networks[0]?.aliases ?? [])
  }
  if (bytes <= maxBytesPerNode) return usable
  throw clusterError(
    'FailedPrecondition',
    `node ${nodeId} has too many containers and aliases in attachable networks: disconnect some`,
  )
}

function findAttachment(view: View, nodeId: string, id: string): Task | undefined {
  const task = view.tasks.get(id)
  return task !== undefined && task.nodeId === nodeId && isAttachment(task) ? task : undefined
}

const isAttachment = ({ spec }: Task): boolean => spec.NetworkAttachmentSpec !== undefined
