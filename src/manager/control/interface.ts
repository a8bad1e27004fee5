import type { Dependency } from '../../model/dependencies.js'
import type { FoundImage } from '../../model/local-images.js'
import type { Cluster, MoveEnd } from '../../model/objects.js'
import type {
  ConfigSpec,
  NetworkSpec,
  NodeSpec,
  SecretSpec,
  ServiceSpec,
  SwarmSpec,
  VolumeCreateOptions,
} from '../../model/spec/index.js'

/** The objects of a stack. Its services refer to its configs, secrets and networks by name. */
export interface StackSpec {
  readonly networks: readonly NetworkSpec[]
  readonly configs: readonly ConfigSpec[]
  readonly secrets: readonly SecretSpec[]
  readonly services: readonly ServiceSpec[]
  readonly dependencies: readonly Dependency[]
}

export interface StackPlan {
  /** Stands for these changes, and for what they change. */
  readonly basis: string
  readonly changes: readonly StackChange[]
}

export interface StackChange {
  readonly kind: 'network' | 'config' | 'secret' | 'service'
  readonly name: string
  /** `leave`: the stack no longer has it, but it stays without `prune`, or because it is in use. */
  readonly action: 'create' | 'update' | 'keep' | 'remove' | 'leave'
  /** Specs of a service, as far as it had or gets one. */
  readonly before?: ServiceSpec
  readonly after?: ServiceSpec
  /** The revision that a service of the stack has afterwards. */
  readonly revision?: number
  /** Explains the action to users. */
  readonly note?: string
}

/**
 * Checked writes: what the API does to the cluster. Every one resolves after its commit. Arguments and
 * results are plain JSON, so that a follower can hand a call to the leader. `id` is a whole ID, a whole
 * name or an ID prefix, as in a path of the API. Errors are `SwarmError`s with Docker's texts.
 */
export interface Control {
  createService(args: {
    readonly spec: ServiceSpec
    readonly registryAuth?: string
    /** Set by `pinningControl`, as for the other writes of specs. */
    readonly images?: readonly FoundImage[]
  }): Promise<{ readonly id: string }>
  updateService(args: {
    readonly id: string
    readonly version: number
    readonly spec: ServiceSpec
    readonly registryAuth?: string
    readonly registryAuthFrom: 'spec' | 'previous-spec'
    readonly rollback: 'none' | 'previous'
    readonly images?: readonly FoundImage[]
  }): Promise<void>
  /** Goes back to a former spec of the service, by its number. */
  rollbackService(args: { readonly id: string; readonly revision: number }): Promise<void>
  removeService(args: { readonly id: string }): Promise<void>
  /** Asks for the tasks of services to be spread again. `ids` are whole IDs. */
  requestRebalance(args: { readonly ids: readonly string[] }): Promise<void>
  updateNode(args: { readonly id: string; readonly version: number; readonly spec: NodeSpec }): Promise<void>
  removeNode(args: { readonly id: string; readonly force: boolean }): Promise<void>
  createNetwork(args: {
    readonly spec: NetworkSpec
    /** The driver is a plugin, which the engine of the asked manager has. */
    readonly isPlugin?: boolean
  }): Promise<{ readonly id: string }>
  removeNetwork(args: { readonly id: string }): Promise<void>
  createSecret(args: { readonly spec: SecretSpec }): Promise<{ readonly id: string }>
  updateSecret(args: {
    readonly id: string
    readonly version: number
    readonly spec: SecretSpec
  }): Promise<void>
  removeSecret(args: { readonly id: string }): Promise<void>
  createConfig(args: { readonly spec: ConfigSpec }): Promise<{ readonly id: string }>
  updateConfig(args: {
    readonly id: string
    readonly version: number
    readonly spec: ConfigSpec
  }): Promise<void>
  removeConfig(args: { readonly id: string }): Promise<void>
  createVolume(args: { readonly options: VolumeCreateOptions }): Promise<{ readonly id: string }>
  /** Without `availability` nothing changes. */
  updateVolume(args: {
    readonly id: string
    readonly version: number
    readonly availability?: string
  }): Promise<void>
  removeVolume(args: { readonly id: string; readonly force: boolean }): Promise<void>
  /**
   * Creates and changes what a stack consists of, all or nothing.
   * @returns what it did.
   */
  deployStack(args: {
    readonly name: string
    readonly stack: StackSpec
    /** Removes the stack's services and networks that `stack` does not have. */
    readonly prune: boolean
    /** For the nodes' pulls: values of `X-Registry-Auth` by registry, such as `docker.io`. */
    readonly registryAuths?: Readonly<Record<string, string>>
    readonly images?: readonly FoundImage[]
    /** Drivers of its networks that are plugins. */
    readonly networkPlugins?: readonly string[]
    /** The user who deploys it, for its history. */
    readonly author?: string
    /** Changes nothing, and only returns what would change. */
    readonly dryRun: boolean
    /** The `basis` of a plan: the call fails if the same would no longer happen. */
    readonly basis?: string
    /** Volumes that exist on a node although the swarm has no record of them. Their services start there. */
    readonly foundVolumes?: readonly { readonly name: string; readonly nodeId: string }[]
  }): Promise<StackPlan>
  /**
   * Starts a move of a local volume, or returns the same move if it is running. Nodes are given by ID or name.
   * @throws {SwarmError} NotFound; AlreadyExists during another move; FailedPrecondition if a node is unavailable, or
   *   if a user of the volume cannot follow it.
   */
  moveVolume(args: {
    readonly name: string
    readonly to: string
    readonly from?: string | undefined
    readonly replace: boolean
  }): Promise<{ readonly id: string }>
  /**
   * @param args `ref`: the ID of a move, or the name of a moving volume.
   * @throws {SwarmError} NotFound; FailedPrecondition if the move has ended.
   */
  cancelVolumeMove(args: { readonly ref: string }): Promise<{ readonly id: string }>
  /**
   * Removes records of a local volume or path. Without `node`: those on nodes that take no tasks, or else all.
   * @throws {SwarmError} NotFound; AlreadyExists during a move; FailedPrecondition while a task uses the volume.
   */
  forgetVolume(args: {
    readonly name: string
    readonly node?: string | undefined
  }): Promise<{ readonly forgotten: readonly MoveEnd[] }>
  /** Somebody has got a whole backup. */
  noteBackup(args: Readonly<Record<string, never>>): Promise<void>
  updateSwarm(args: {
    readonly version: number
    readonly spec: SwarmSpec
    readonly rotateWorkerToken: boolean
    readonly rotateManagerToken: boolean
    readonly rotateManagerUnlockKey: boolean
    /** What only `docker swarm init` can say. */
    readonly addressing?: Partial<Pick<Cluster, 'defaultAddressPools' | 'subnetSize' | 'dataPathPort'>>
  }): Promise<void>
}
