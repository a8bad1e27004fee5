import type { UserRole } from '../../model/access/access.js'
import type { Dependency } from '../../model/stacks/dependencies.js'
import type { FoundImage } from '../../model/images/local-images.js'
import type { RotationStep } from '../../model/cluster/key-rotation.js'
import type {
  ComposeService,
  StackCopy,
  PreviewRights,
  StackCopyTerms,
  StackSource,
  UnsetVariables,
  Acknowledgement,
  BackupTarget,
  Cluster,
  LostDataTerms,
  NodeRef,
  Service,
  VolumeRestore,
  WitnessCheck,
  Passkey,
} from '../../model/objects.js'
import type { DataNode } from '../../model/volumes/service-data.js'
import type {
  ConfigSpec,
  NetworkSpec,
  NodeSpec,
  SecretSpec,
  ServiceSpec,
  SwarmSpec,
  VolumeCreateOptions,
} from '../../model/spec/index.js'
import type { AuditEntry } from '../../store/audit.js'
import type { ServiceEffect } from '../../model/stacks/effects.js'
import type { CopyChoice } from '../data/choices.js'
import type { VariableReport } from '../../model/stacks/variables.js'
import type { StackOriginals } from '../../model/stacks/original-files.js'

/** The objects of a stack. Its services refer to its configs, secrets and networks by name. */
export interface StackSpec {
  readonly networks: readonly NetworkSpec[]
  readonly configs: readonly ConfigSpec[]
  readonly secrets: readonly SecretSpec[]
  readonly services: readonly ServiceSpec[]
  readonly dependencies: readonly Dependency[]
  readonly composeServices?: readonly ComposeService[]
  readonly sources?: readonly StackSource[]
  readonly variables?: VariableReport
  /** The variables that may lose or change their values. */
  readonly changeVariable?: readonly string[]
  /** From a client that sends no `variables`. */
  readonly unsetVariables?: readonly UnsetVariables[]
  readonly dataNodes?: readonly DataNode[]
  readonly originals?: StackOriginals
  /** The names of other services of the stack, which this deployment neither updates nor prunes. */
  readonly untouched?: readonly string[]
}

/** The arguments of a write. */
export type WriteArgs<Name extends keyof Control> = Parameters<Control[Name]>[0]

export type ServiceAction = 'stop' | 'start' | 'restart'

interface Removal {
  readonly id: string
  readonly dryRun?: boolean
}

interface Operation {
  readonly action: ServiceAction
  /** Replaces the grace period of the tasks that the action stops. */
  readonly stopSeconds?: number | undefined
  readonly dryRun?: boolean
}

/**
 * The result of a write that supports `dryRun`. Only a dry run returns `effects`, which predict how running services
 * would be affected.
 */
export interface Preview {
  readonly effects?: readonly ServiceEffect[]
}

export interface StackPlan extends Preview {
  /** The plan's fingerprint: a SHA-256 hash (hex) of each change's kind, name, action and old service spec. */
  readonly basis: string
  readonly deploymentId: string
  readonly changes: readonly StackChange[]
}

export interface StackChange {
  readonly kind: 'network' | 'config' | 'secret' | 'service' | 'copy'
  readonly name: string
  /** `leave`: the stack no longer lists the object, but it stays because `prune` is off or it is in use. */
  readonly action: 'create' | 'update' | 'keep' | 'remove' | 'leave'
  /** The service's old spec. Set for `remove` and `leave`, and for an `update` that changes the spec. */
  readonly before?: ServiceSpec
  /** The service's new spec. Set for `create`, and for an `update` that changes the spec. */
  readonly after?: ServiceSpec
  /** Set if the service has tasks, and its new spec replaces none of them. */
  readonly keepsTasks?: true
  /** Set if the object is removed only when the deployment is done. */
  readonly isDeferred?: true
  /** The service's revision number after the deployment. */
  readonly revision?: number
  /** Explains the action to users. */
  readonly note?: string
}

export interface NewUser {
  readonly name: string
  readonly role: UserRole
  readonly stacks: readonly string[]
  readonly previews?: PreviewRights
  readonly lifetimeMs: number
  readonly replace: boolean
}

/** Names one browser's session of a `Login`. */
export interface SessionRef {
  readonly loginId: string
  readonly sessionHash: string
}

/**
 * The write API of the cluster. Each method validates its arguments and resolves after the commit. Arguments and
 * results are plain JSON, so that a follower can forward a call to the leader.
 *
 * - Specs have the shape and units of Docker's API: durations in nanoseconds, sizes in bytes.
 * - An `id` argument is a full ID, a full name or an ID prefix. A lookup throws NotFound if nothing matches, and
 *   InvalidArgument if several objects match.
 * - A `version` argument is the object's `Version.Index` that the client read. If the spec has changed since then,
 *   the call throws Unknown (`update out of sequence`).
 * - A write with a `request` (an idempotency key) commits at most once. A repeat throws Unavailable.
 *
 * Errors are `SwarmError`s with Docker's texts. On a manager, every method can also throw Unknown (no leader, or
 * leadership lost), DeadlineExceeded or Unavailable; the write may then still have been committed. It throws
 * FailedPrecondition if the write needs a higher cluster version.
 */
export interface Control {
  /**
   * Creates a service. A spec without a name gets a random one.
   * @throws {SwarmError} InvalidArgument for an invalid spec, a port in use, or a missing secret or config;
   *   AlreadyExists if the name is taken; PermissionDenied for a local network, or a container option that the swarm
   *   forbids; FailedPrecondition if the ingress network is needed but missing; NotFound for the network `none`;
   *   Unknown for an unknown network, a malformed constraint, or the plugin runtime.
   * Behaviour: moby/swarmkit manager/controlapi/service.go, CreateService.
   */
  createService(args: {
    readonly spec: ServiceSpec
    /** The `X-Registry-Auth` header, which nodes use to pull the image. */
    readonly registryAuth?: string
    /**
     * For services labeled `skep.image=local`: the images that were found on the manager's engine. `pinningControl`
     * sets this field here, in `updateService` and in `deployStack`.
     */
    readonly images?: readonly FoundImage[]
  }): Promise<{ readonly id: string }>
  /**
   * Replaces the spec of a service, or rolls back to the previous spec. Updating a job reruns it, unless it is a cron
   * job.
   * @returns in a dry run, a local image with the digest that `pinningControl` has found.
   * @throws {SwarmError} the same errors as `createService`, except AlreadyExists. Also Unimplemented if the name, the
   *   mode or the deprecated `Networks` field changes. If the service has no previous spec, a rollback throws
   *   FailedPrecondition, and taking the registry credentials from the previous spec throws Unknown.
   * Behaviour: moby/swarmkit manager/controlapi/service.go, UpdateService.
   */
  updateService(args: {
    readonly id: string
    readonly version: number
    /** The new spec. In a rollback, it is validated but otherwise ignored. */
    readonly spec: ServiceSpec
    readonly registryAuth?: string
    /** If `registryAuth` is absent or empty, reuse the registry credentials of the current or the previous spec. */
    readonly registryAuthFrom: 'spec' | 'previous-spec'
    readonly rollback: 'none' | 'previous'
    /** See `rollbackService`. */
    readonly author?: string
    /** The secrets and configs of `spec` are new copies of the service's originals. */
    readonly keepOriginals?: boolean
    readonly images?: readonly FoundImage[]
    readonly dryRun?: boolean
  }): Promise<Preview & { readonly pinnedImage?: string }>
  /**
   * Rolls a service back to the spec with the given revision number. Docker has no such call.
   * @returns the resulting spec, which may have stricter access rules than the revision.
   * @throws {SwarmError} NotFound if the revision is not kept; FailedPrecondition if it is the current one, or needs
   *   the missing ingress network; InvalidArgument if its ports are in use, or its secrets or configs are gone;
   *   PermissionDenied for a container option that the swarm forbids; FailedPrecondition if the service would lose
   *   data that `leaveData` does not name.
   */
  rollbackService(args: {
    readonly id: string
    readonly revision: number
    /** The call fails with Aborted unless the service is still at this revision. */
    readonly from?: number | undefined
    readonly leaveData?: readonly string[]
    /** Allows the rollback to bring back a secret that has been replaced since. */
    readonly restoreSecrets?: boolean
    /** The user to record in the history of a rollback. */
    readonly author?: string
    readonly dryRun?: boolean
  }): Promise<Preview & Pick<Service, 'spec'>>
  /**
   * Runs a cron job now, regardless of its schedule. Docker has no such call.
   * @returns the `JobIteration` of the new tasks.
   * @throws {SwarmError} FailedPrecondition if the service is not a cron job; AlreadyExists if the job is already
   *   running, unless `replace` or its labels say to replace that run.
   */
  runJob(args: { readonly id: string; readonly replace?: boolean }): Promise<{ readonly iteration: number }>
  /**
   * Stops, starts or restarts a service without changing its spec. A start also starts the service's required
   * dependencies. A restart also restarts the services that depend on it with `restart: true`. Docker has no such call.
   * @throws {SwarmError} FailedPrecondition for the restart of a job, and for a start or restart without replicas.
   */
  operateService(args: Operation & { readonly id: string }): Promise<Preview>
  /**
   * Removes a service and its revisions. The orchestrator stops its tasks afterwards.
   * Behaviour: moby/swarmkit manager/controlapi/service.go, RemoveService.
   */
  removeService(args: Removal): Promise<Preview>
  /**
   * Asks the rebalancer to spread the tasks of these services again, and resolves before any task moves. `ids` are
   * full service IDs; unknown ones are ignored. A long list takes several transactions. Docker has no such call.
   */
  requestRebalance(args: { readonly ids: readonly string[] }): Promise<void>
  /**
   * Replaces the spec of a node, whose name is its hostname. A role change completes after the call.
   * @throws {SwarmError} InvalidArgument for an unknown role or availability; FailedPrecondition for a demotion of
   *   the last manager or one that loses the quorum, a promotion of an outdated node, or a change of a witness's role
   *   or availability.
   * Behaviour: moby/swarmkit manager/controlapi/node.go, UpdateNode.
   */
  updateNode(args: {
    readonly id: string
    readonly version: number
    readonly spec: NodeSpec
    readonly dryRun?: boolean
  }): Promise<void>
  /**
   * Removes a node, blacklists its certificate, and marks its unfinished tasks as orphaned.
   * @throws {SwarmError} FailedPrecondition for a manager that is still a Raft member, a witness that the quorum
   *   needs, or, without `force`, a node that is ready or disconnected. Aborted, without `force`, for a node that has
   *   the only copy of some data.
   * Behaviour: moby/swarmkit manager/controlapi/node.go, RemoveNode.
   */
  removeNode(args: Removal & { readonly force: boolean }): Promise<void>
  /**
   * Creates a swarm network. The default driver is `overlay`. The allocator assigns subnets afterwards.
   * @throws {SwarmError} InvalidArgument for an invalid spec; AlreadyExists if the name is taken, or for a second
   *   ingress network; PermissionDenied for a predefined name or label; NotFound for an unknown driver; Unimplemented
   *   for an ingress network that is not an overlay.
   * Behaviour: moby/swarmkit manager/controlapi/network.go, CreateNetwork.
   */
  createNetwork(args: {
    readonly spec: NetworkSpec
    /** True if the network driver is an engine plugin, as seen by the manager that received the request. */
    readonly isPlugin?: boolean
  }): Promise<{ readonly id: string }>
  /**
   * Removes a network.
   * @throws {SwarmError} FailedPrecondition if the network is predefined, or a service or task uses it.
   * Behaviour: moby/swarmkit manager/controlapi/network.go, RemoveNetwork.
   */
  removeNetwork(args: Removal): Promise<void>
  /**
   * Creates a secret. Without a driver, `spec.Data` in base64 must be non-empty and shorter than 500 KiB.
   * @throws {SwarmError} InvalidArgument for an invalid name or size; AlreadyExists if the name is taken;
   *   FailedPrecondition for a driver, while a manager is too old.
   * Behaviour: moby/swarmkit manager/controlapi/secret.go, CreateSecret.
   */
  createSecret(args: { readonly spec: SecretSpec }): Promise<{ readonly id: string }>
  /**
   * Replaces the labels of a secret. `spec.Data` may be omitted. If a stack's secret gets other data, a new object
   * takes over its name (`replace-file.ts`).
   * @throws {SwarmError} InvalidArgument if the name differs, or the data of any other secret.
   * Behaviour: moby/swarmkit manager/controlapi/secret.go, UpdateSecret.
   */
  updateSecret(args: {
    readonly id: string
    readonly version: number
    readonly spec: SecretSpec
  }): Promise<void>
  /**
   * Removes a secret.
   * @throws {SwarmError} InvalidArgument if a service uses it.
   * Behaviour: moby/swarmkit manager/controlapi/secret.go, RemoveSecret.
   */
  removeSecret(args: Removal): Promise<void>
  /**
   * Creates a config. `spec.Data` is base64; decoded, it must be non-empty and shorter than 1000 KiB.
   * @throws {SwarmError} InvalidArgument for an invalid name or size; AlreadyExists if the name is taken.
   * Behaviour: moby/swarmkit manager/controlapi/config.go, CreateConfig.
   */
  createConfig(args: { readonly spec: ConfigSpec }): Promise<{ readonly id: string }>
  /**
   * Replaces the labels of a config. `spec.Data` may be omitted. If a stack's config gets other data, a new object
   * takes over its name (`replace-file.ts`).
   * @throws {SwarmError} InvalidArgument if the name differs, or the data of any other config.
   * Behaviour: moby/swarmkit manager/controlapi/config.go, UpdateConfig.
   */
  updateConfig(args: {
    readonly id: string
    readonly version: number
    readonly spec: ConfigSpec
  }): Promise<void>
  /**
   * Removes a config.
   * @throws {SwarmError} InvalidArgument if a service uses it.
   * Behaviour: moby/swarmkit manager/controlapi/config.go, RemoveConfig.
   */
  removeConfig(args: Removal): Promise<void>
  /**
   * Creates the record of a cluster volume. The leader then asks its CSI plugin for the storage.
   * @throws {SwarmError} InvalidArgument without a name, an access mode or an access type; NotFound for a missing
   *   secret; AlreadyExists if the name is taken.
   * Behaviour: moby/swarmkit manager/controlapi/volume.go, CreateVolume.
   */
  createVolume(args: { readonly options: VolumeCreateOptions }): Promise<{ readonly id: string }>
  /**
   * Sets the availability of a cluster volume. Without `availability`, it only checks `id` and `version`.
   * @throws {SwarmError} InvalidArgument unless the availability is `active`, `pause` or `drain`.
   * Behaviour: moby/swarmkit manager/controlapi/volume.go, UpdateVolume.
   */
  updateVolume(args: {
    readonly id: string
    readonly version: number
    readonly availability?: string
  }): Promise<void>
  /**
   * Removes a cluster volume. If a plugin has created its storage, the volume is only marked for deletion. `force`
   * removes it immediately, even if it is in use, and ignores a missing volume.
   * @throws {SwarmError} FailedPrecondition if the volume is published on a node.
   * Behaviour: moby/swarmkit manager/controlapi/volume.go, RemoveVolume.
   */
  removeVolume(args: Removal & { readonly force: boolean }): Promise<void>
  /**
   * Creates, updates and removes the objects of a stack in one transaction. Docker has no such call.
   * @returns the action for each object, including unchanged ones.
   * @throws {SwarmError} the same errors as the methods for individual objects, and also:
   * - InvalidArgument if a stack label is missing, or a service dependency can never be met (a cycle, for example).
   * - AlreadyExists if a name is taken outside the stack, or an explicitly named config or secret has new data.
   * - NotFound if a network, config or secret is missing.
   * - FailedPrecondition if the settings of an existing network or volume would change, or a service would lose
   *   data that `leaveData` does not name.
   * - Aborted if `basis` no longer matches the plan's fingerprint, or `rollbackFrom` is no longer the latest.
   */
  deployStack(args: {
    readonly name: string
    readonly stack: StackSpec
    /** Removes the stack's services and networks that `stack` no longer lists. */
    readonly prune: boolean
    /** The mounts whose data the services may stop using, such as `shop_db:/data`. */
    readonly leaveData?: readonly string[]
    /** See `rollbackService`. */
    readonly restoreSecrets?: boolean | undefined
    /** `X-Registry-Auth` values by registry, such as `docker.io`. Nodes use them to pull images. */
    readonly registryAuths?: Readonly<Record<string, string>>
    readonly images?: readonly FoundImage[]
    /** Names of the network drivers in the stack that are plugins. */
    readonly networkPlugins?: readonly string[]
    /** The user to record in the stack's history. */
    readonly author?: string
    readonly message?: string
    /** See `Deployment.model`. */
    readonly model?: string | undefined
    /**
     * In a rollback: the number of the deployment that `stack` comes from. Services then keep their current HTTP access
     * restrictions, so that a rollback never admits more clients.
     */
    readonly rollbackTo?: number | undefined
    /** The ID of the deployment that a rollback undoes. */
    readonly rollbackFrom?: string | undefined
    /** Only in a dry run: plans the deployment that would follow `createStackCopy` with these terms. */
    readonly asCopy?: StackCopyTerms | undefined
    /** Runs all checks and returns the plan, but changes nothing. */
    readonly dryRun: boolean
    /** The fingerprint (`StackPlan.basis`) from an earlier dry run. The call fails if it no longer matches. */
    readonly basis?: string
  }): Promise<StackPlan>
  /** Like `operateService`, for all services of a stack but its one-off tasks. A restart skips its jobs. */
  operateStack(args: Operation & { readonly name: string }): Promise<Preview>
  /**
   * Removes the objects and the history of a stack, except objects that others use. Docker has no such call.
   * @throws {SwarmError} Aborted if the stack has changed since the dry run that returned `basis`.
   */
  removeStack(args: {
    readonly name: string
    readonly dryRun: boolean
    /** For the audit log: the caller goes on to delete the volumes on the nodes. */
    readonly withVolumes: boolean
    /** If the stack is a copy: ends that, once the leader has deleted all its volumes. */
    readonly endsCopy?: boolean
    readonly basis?: string | undefined
  }): Promise<Pick<StackPlan, 'basis' | 'changes' | 'effects'>>
  /**
   * Makes a stack a copy of another one, and asks the leader to fill its volumes. An existing copy loses its services
   * and its data. The caller must have checked that no node has other volumes under the stack's name.
   * @throws {SwarmError} InvalidArgument for a bad name; AlreadyExists if the name is in use.
   */
  createStackCopy(
    args: Pick<StackCopy, 'original' | 'isSealed' | 'isDrill' | 'lifetimeMs' | 'restores'> & {
      readonly name: string
      /** Allows the refresh of an existing copy. */
      readonly replace: boolean
    },
  ): Promise<void>
  /**
   * Starts moving a local volume to the node `to`. Other volumes that the same tasks mount move with it. Nodes are
   * given by ID or hostname. Docker has no such call.
   * @returns the ID of the move, which is the existing one if the same move is already running.
   * @throws {SwarmError} InvalidArgument for an invalid volume name; NotFound if a node is unknown, or if the volume is
   *   unknown and `from` is omitted; AlreadyExists during another move; FailedPrecondition if the source is ambiguous
   *   or is the target, a node is unavailable, or a service cannot move with the volume.
   */
  moveVolume(args: {
    readonly name: string
    readonly to: string
    /** The source node. Optional if the swarm knows exactly one copy of the volume. */
    readonly from?: string | undefined
    /** Allows the move even if the volume already contains files on the target node. */
    readonly replace: boolean
    readonly author?: string | undefined
  }): Promise<{ readonly id: string }>
  /**
   * Starts the operation that drains a node, and waits for its tasks to stop. Docker has no such call.
   * @returns the ID of the operation, which is the existing one if the node is already being drained.
   */
  drainNode(args: {
    readonly id: string
    readonly movesData: boolean
    readonly author?: string | undefined
  }): Promise<{ readonly id: string }>
  /**
   * Cancels a volume move. `ref` is the full ID of the move, or the name of a moving volume. Docker has no such call.
   * @returns the ID of the move.
   * @throws {SwarmError} NotFound; FailedPrecondition if the move has ended.
   */
  cancelVolumeMove(args: { readonly ref: string }): Promise<{ readonly id: string }>
  /**
   * Chooses the copy of a local volume on one node as the one to use, without transferring any files. `name` is a
   * bind-mounted path if it starts with `/`. The replicas that used this copy earlier return to it. If there are none,
   * the replicas of the only other copy switch to it. No data is deleted. Docker has no such call.
   * @returns the nodes whose copies the replicas leave, and since when the chosen copy was out of date (Unix ms).
   * @throws {SwarmError} NotFound for an unknown node; AlreadyExists while the volume is being moved; FailedPrecondition
   *   if the copy is empty or belongs to another replica, or if `from` is needed.
   */
  useVolume(args: CopyChoice): Promise<{ readonly former: readonly NodeRef[]; readonly oldSinceMs?: number }>
  /**
   * Gives up copies of a local volume or path, so that its tasks start empty. No data is deleted. If `node` is omitted,
   * this forgets the copies on nodes that accept no tasks, or else those that were left behind, or else all. Docker has
   * no such call.
   * @returns the nodes whose copies were forgotten.
   * @throws {SwarmError} NotFound if no copy is on record; InvalidArgument if `node` is ambiguous; AlreadyExists while
   *   the volume is being moved; FailedPrecondition while a task runs on the copy.
   */
  forgetVolume(args: {
    readonly name: string
    readonly node?: string | undefined
  }): Promise<{ readonly forgotten: readonly NodeRef[] }>
  /**
   * Records that a user accepts a problem. The caller must have found it with `findProblems`. Docker has no such call.
   */
  acknowledgeProblem(args: Omit<Acknowledgement, 'atMs'>): Promise<void>
  /** Records that a backup has just completed. Docker has no such call. */
  noteBackup(args: Readonly<Record<string, never>>): Promise<void>
  /**
   * Records whether a manager can use the bucket's vote. Does nothing if that witness has been replaced. Docker has no
   * such call.
   */
  noteWitnessCheck(args: WitnessCheck & { readonly witnessId: string }): Promise<void>
  /**
   * Sets where backups are stored, and requests a backup of the swarm's state. Without `target`, turns backups off. The
   * caller must have tested the target. `isEmpty` says whether the target holds no backups yet, and is undefined if the
   * swarm was just restored from it. `takesOver` lets a restored swarm write to the target.
   */
  setBackupTarget(args: {
    readonly target?: BackupTarget
    readonly isEmpty?: boolean
    readonly takesOver?: boolean
  }): Promise<void>
  /**
   * Requests the backups of a service or stack, or all if `name` is empty. With `check`, requests the checks of their
   * repositories instead.
   * @returns the IDs of the jobs that will run.
   * @throws {SwarmError} NotFound; FailedPrecondition without a target, and while the swarm is being rebuilt.
   */
  startBackup(args: {
    readonly name: string
    readonly check: boolean
    readonly dryRun?: boolean
  }): Promise<{ readonly ids: readonly string[] }>
  /**
   * Requests the drill of a stack, or of all stacks with a check if `name` is empty. A service stands for its stack.
   * @throws {SwarmError} NotFound; FailedPrecondition without a check or a backup target.
   */
  startDrill(args: { readonly name: string }): Promise<{ readonly stacks: readonly string[] }>
  /**
   * Restores the data of several replicas, so that all of them get their files or none.
   * @returns the IDs of the operation and of its restores, which are the existing ones if the same set is running.
   * @throws {SwarmError} as `restoreVolume`; FailedPrecondition if two parts share files.
   */
  restoreSet(args: {
    readonly parts: readonly Parameters<Control['restoreVolume']>[0][]
    readonly author?: string | undefined
  }): Promise<{ readonly id: string; readonly moveIds: readonly string[] }>
  /**
   * Starts the operation that restores the data of lost nodes, one set after another.
   * @returns the ID of the operation, which is the existing one if the same request is running.
   * @throws {SwarmError} FailedPrecondition while another one runs, and if `lostNodeId` is a manager, or is not down.
   */
  restoreLostData(
    args: LostDataTerms & { readonly author?: string | undefined },
  ): Promise<{ readonly id: string }>
  /** @throws {SwarmError} NotFound; FailedPrecondition if it has ended, or its kind cannot be cancelled. */
  cancelOperation(args: { readonly id: string }): Promise<void>
  /**
   * Restores volumes or bind-mounted paths of one replica from a backup snapshot. The restore is stored as a volume
   * move. The caller must have checked that the snapshot contains them.
   * @returns the ID of the move, which is the existing one if the same restore is already running.
   * @throws {SwarmError} InvalidArgument for a bad name; NotFound for an unknown node; AlreadyExists during another
   *   move; FailedPrecondition if no node fits, if other data would be replaced, or the replica's data would be split.
   */
  restoreVolume(args: {
    readonly names: readonly string[]
    /**
     * If not empty, restores into this new volume or path instead, and stops no task. `names` must then have one entry.
     */
    readonly as: string
    /** The node to restore to. If empty, the leader chooses one. */
    readonly node: string
    readonly replica: string
    readonly snapshot: VolumeRestore['snapshot']
    /**
     * Reruns the jobs that services wait for, such as migrations, if the snapshot lacks their work. A rebuild of the
     * swarm always reruns them.
     */
    readonly rerunsJobs?: boolean
    readonly author?: string | undefined
  }): Promise<{ readonly id: string }>

  /**
   * Commits one step of a rotation of the keys. `root` starts a new rotation. A step that is done changes nothing.
   * @throws {SwarmError} FailedPrecondition if it is too early for the step; InvalidArgument if the backups need a new
   * key.
   */
  rotateKeys(args: {
    readonly step: RotationStep
    /** The new key of the backups. The step `root` only checks it. */
    readonly backupKey?: string
  }): Promise<void>

  /**
   * Creates a user, and signs the key in `csrPem`. `replace` revokes the credential of an existing user with this name.
   * @throws {SwarmError} InvalidArgument; AlreadyExists; FailedPrecondition if the swarm has no port for users, or if
   *   a stack's names could collide with those of another.
   */
  addUser(
    args: NewUser & { readonly csrPem: string },
  ): Promise<{ readonly certificatePem: string; readonly caPem: string; readonly expiresAtMs: number }>

  /**
   * Like `addUser`, for a user who signs in to the dashboard with a passkey.
   * @param args `linkHash` is the hash of the secret in the link that registers the passkey.
   * @throws {SwarmError} as `addUser`; InvalidArgument for an administrator; FailedPrecondition without `skep.ui.host`.
   */
  inviteUser(args: NewUser & { readonly linkHash: string }): Promise<{
    readonly host: string
    readonly loginId: string
    readonly expiresAtMs: number
    readonly linkExpiresAtMs: number
  }>

  /** Uses up a link, stores the passkey, and starts a session. @throws {SwarmError} Unauthenticated. */
  registerPasskey(args: SessionRef & { readonly linkHash: string; readonly passkey: Passkey }): Promise<void>

  /**
   * Starts a session. The calling manager has verified the passkey's signature.
   * @throws {SwarmError} Unauthenticated if `challenge` has been answered before.
   */
  signIn(args: SessionRef & { readonly challenge: string; readonly counter: number }): Promise<void>

  signOut(args: SessionRef): Promise<void>

  /** @throws {SwarmError} NotFound. */
  removeUser(args: { readonly name: string }): Promise<void>

  /**
   * Adds and removes grants of a stack, such as `port=443`. Running services keep what they have.
   * @throws {SwarmError} InvalidArgument; NotFound if the stack lacks a grant in `remove`; FailedPrecondition as
   *   `addUser` does.
   */
  changeGrants(args: {
    readonly stack: string
    readonly add: readonly string[]
    readonly remove: readonly string[]
  }): Promise<{ readonly grants: readonly string[] }>

  /**
   * Stores and removes variables of a stack, which need not exist. It changes no service.
   * @throws {SwarmError} InvalidArgument for an invalid name, or beyond the limits; NotFound for a variable to remove.
   */
  changeVariables(args: {
    readonly stack: string
    readonly set: Readonly<Record<string, string>>
    /** The names in `set` whose values refer to other variables. */
    readonly templates?: readonly string[]
    readonly remove: readonly string[]
  }): Promise<void>

  /** Records that a manager has received the whole image with this digest for a stack. */
  uploadImage(args: { readonly stack: string; readonly digest: string }): Promise<void>

  /** Only adds `args` to the audit log. Used for requests that write nothing else, such as an exec. */
  noteRequest(args: AuditEntry): Promise<void>
  /**
   * Changes the cluster's spec as `completeSwarmSpec` says. `spec.CAConfig` can start a root CA rotation. Turning
   * autolock on creates an unlock key, and turning it off deletes the key.
   * @throws {SwarmError} InvalidArgument for an invalid spec or root CA, or an unreachable external CA;
   *   FailedPrecondition if a node is too old for the new root; Internal if cross-signing the new root fails.
   * Behaviour: moby/swarmkit manager/controlapi/cluster.go, UpdateCluster.
   */
  updateSwarm(args: {
    readonly version: number
    readonly spec: SwarmSpec
    /** Set if `spec` is the result of `completeSwarmSpec`, so that the labels which it lacks are removed. */
    readonly isComplete?: true
    readonly rotateWorkerToken: boolean
    readonly rotateManagerToken: boolean
    readonly rotateManagerUnlockKey: boolean
    /** Settings that only `docker swarm init` can change. Pools are CIDRs, and `subnetSize` is a prefix length. */
    readonly addressing?: Partial<Pick<Cluster, 'defaultAddressPools' | 'subnetSize' | 'dataPathPort'>>
  }): Promise<void>
}
