// What the hosts of a migration send each other, and keep in their journals.
import Type, { type TProperties } from 'typebox'
import { GenericResourceSchema, type Spec } from '../../model/spec/index.js'

/** The TCP port on which each host takes orders, because dockerd holds the cluster port. */
export const migrationPort = 2378
/** The socket through which `skep migrate` reaches this host's migration service. */
export const migrationSocket = '/run/skep-migrate.sock'

const text = Type.String()
const texts = Type.Array(text)
const listOf = <P extends TProperties>(fields: P) => Type.Array(Type.Object(fields))

export const GoalSchema = Type.Enum(['switch', 'undo', 'finish'])
export type Goal = Spec<typeof GoalSchema>

/** See "Steps" in DESIGN.md. */
const StepSchema = Type.Enum([
  'prepare',
  'stop-tasks',
  'stop-docker',
  'start-skep',
  'start-containers',
  'recall',
  'pause-skep',
  'leave-skep',
  'start-docker',
  'clean',
])
export type HostStep = Spec<typeof StepSchema>

/** A node of Docker's swarm, as it was before the switch. */
const HostSchema = Type.Object({
  nodeId: text,
  hostname: text,
  /** An IP address. */
  addr: text,
  /** `HOST:PORT`. Absent on workers. */
  managerAddr: Type.Optional(text),
  /** False if the node was paused or drained. */
  wasActive: Type.Boolean(),
})
export type PlannedHost = Spec<typeof HostSchema>

const anonymousVolumes = listOf({ name: text, target: text })

/** Where a service's tasks and their data are. Docker needs this on the way back, because it ignores volumes. */
const HomeSchema = Type.Object({
  serviceId: text,
  name: text,
  /** The number of replicas in Docker's spec. */
  replicas: Type.Integer(),
  /** The node of each slot, lowest slot first. Empty unless the service is replicated and has local data. */
  nodeIds: texts,
  /** The numbers of these slots. Empty unless the name of a volume or a path contains the slot. */
  slots: Type.Array(Type.Integer()),
  /** The anonymous volumes of a service with one task. */
  volumes: anonymousVolumes,
})
export type ServiceHome = Spec<typeof HomeSchema>

/** Identifies an object's spec at the time of the switch, without containing it. */
const DigestSchema = Type.Object({ id: text, title: text, digest: text })
export type ObjectDigest = Spec<typeof DigestSchema>

export const PlanSchema = Type.Object({
  /** Each order has a new ID. A host refuses the steps of an order that another one has replaced. */
  id: text,
  goal: GoalSchema,
  /** The manager that drives this order. For a switch, it also founds Skep's swarm. */
  coordinatorId: text,
  hosts: Type.Array(HostSchema),
  /** The stop grace period of each service, by ID. */
  graceSeconds: Type.Record(text, Type.Integer()),
  /** Only managers get these two. */
  digests: Type.Array(DigestSchema),
  homes: Type.Array(HomeSchema),
})
export type MigrationPlan = Spec<typeof PlanSchema>

export const StepCallSchema = Type.Object({ step: StepSchema, plan: PlanSchema })
/** The warnings of a step that has ended, or null while it goes on. */
export const StepResultSchema = Type.Union([texts, Type.Null()])
export type StepResult = readonly string[] | null
export const InventoryCallSchema = Type.Object({ goal: GoalSchema, unlockKeys: texts })

const ObstacleSchema = Type.Object({ problem: text, cure: text })
export type MigrationObstacle = Spec<typeof ObstacleSchema>

/** What a host reports about itself. */
export const InventorySchema = Type.Object({
  release: text,
  clusterVersion: Type.Integer(),
  certificatePem: text,
  /** skepd's own settings, which replace dockerd's. */
  hostname: text,
  genericResources: Type.Array(GenericResourceSchema),
  hasWireGuard: Type.Boolean(),
  /**
   * - `docker`: the host has no journal.
   * - `prepared`: it has one, but has stopped nothing.
   * - `switching`: it has stopped its tasks, and Skep does not run them yet or any more.
   * - `skep`: it is in Skep's swarm, or has left it since.
   */
  phase: Type.Enum(['docker', 'prepared', 'switching', 'skep']),
  obstacles: Type.Array(ObstacleSchema),
  warnings: texts,
  /** `imageId` is set if the image's name now means another image. */
  taskContainers: listOf({ taskId: text, imageId: Type.Optional(text), volumes: anonymousVolumes }),
  /** The names of the volumes with the driver `local`. */
  volumes: texts,
  /** Running containers that cannot start again after the engine's restart. */
  lostContainers: listOf({ name: text, reason: text }),
})
export type Inventory = Spec<typeof InventorySchema>

/** The inventories of the hosts that responded, by node ID. */
export type Inventories = ReadonlyMap<string, Inventory>

/** What `skep migrate` shows before it asks. Each list has one sentence for each item. */
export interface MigrationReport {
  readonly goal: Goal
  readonly summary: readonly string[]
  readonly differences: readonly string[]
  readonly lostChanges: readonly string[]
  readonly lostContainers: readonly string[]
  readonly obstacles: readonly MigrationObstacle[]
}

export interface MigrationProgress {
  readonly goal: Goal
  readonly isDone: boolean
  /** Why the coordinator gave up a switch, and undoes it. */
  readonly failure?: string
  /** What the user must look at afterwards, such as a task that is not with its data. */
  readonly warnings: readonly string[]
  /** `problem` is the error of the last attempt. The coordinator retries. */
  readonly hosts: readonly { readonly hostname: string; readonly state: string; readonly problem?: string }[]
}

export interface MigrationStatus {
  /** True if this manager needs the unlock key. */
  readonly isLocked: boolean
  /** The order that this host coordinates, or has coordinated last. */
  readonly progress?: MigrationProgress
}

/** What skepd tells the migration service about this host. */
export interface MigrationSettings {
  readonly dataRoot: string
  /** The folder for the journal. It exists from the first step until the migration is finished or undone. */
  readonly folder: string
  readonly skepdSocket: string
  readonly hostname: string
  readonly genericResources: readonly string[]
  /** Why this host cannot carry overlay networks, if it cannot. */
  readonly networkProblem?: string
}
