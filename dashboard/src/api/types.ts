import type { NodeSpec, ServiceSpec, TaskSpec } from '../../../src/model/spec/index.js'

/** The parts of the API's responses that the dashboard reads. See openapi/openapi.json. */

interface Stored {
  readonly ID: string
  readonly Version: { readonly Index?: number }
  readonly CreatedAt: string
  readonly UpdatedAt: string
}

export interface Node extends Stored {
  readonly Spec: NodeSpec
  readonly Description: {
    readonly Hostname?: string
    readonly Platform: { readonly Architecture?: string; readonly OS?: string }
    readonly Resources: { readonly NanoCPUs?: number; readonly MemoryBytes?: number }
    readonly Engine: {
      readonly EngineVersion?: string
      readonly Labels?: Readonly<Record<string, string>>
    }
  }
  readonly Status: { readonly State: string; readonly Message?: string; readonly Addr?: string }
  readonly ManagerStatus?: {
    readonly Leader?: boolean
    readonly Reachability: string
    readonly Addr?: string
  }
}

export interface Service extends Stored {
  readonly Spec: ServiceSpec
  readonly Endpoint: {
    readonly Ports?: readonly Port[]
    readonly VirtualIPs?: readonly { readonly NetworkID?: string; readonly Addr?: string }[]
  }
  readonly UpdateStatus?: { readonly State: string; readonly Message?: string; readonly StartedAt?: string }
}

export interface Port {
  readonly Protocol?: string
  readonly TargetPort?: number
  readonly PublishedPort?: number
  readonly PublishMode?: string
}

export interface Task extends Stored {
  readonly Spec: TaskSpec
  readonly ServiceID?: string
  readonly Slot?: number
  readonly NodeID?: string
  readonly Status: {
    readonly Timestamp: string
    readonly State: string
    readonly Message?: string
    readonly Err?: string
    readonly ContainerStatus?: { readonly ContainerID: string; readonly ExitCode: number }
  }
  readonly DesiredState: string
  readonly NetworksAttachments?: readonly {
    readonly Network: { readonly ID: string }
    readonly Addresses?: readonly string[]
  }[]
}

export interface Network {
  readonly Id: string
  readonly Name: string
  readonly Driver: string
  readonly Scope: string
  readonly Created: string
  readonly Internal: boolean
  readonly Attachable: boolean
  readonly Ingress: boolean
  readonly IPAM: { readonly Config: readonly { readonly Subnet?: string }[] | null }
  readonly Options: Readonly<Record<string, string>> | null
  readonly Labels: Readonly<Record<string, string>> | null
}

/** A secret or a config. */
export interface DataObject extends Stored {
  readonly Spec: {
    readonly Name: string
    readonly Labels: Readonly<Record<string, string>>
    readonly Data?: string
  }
}

export interface Volume {
  readonly Name: string
  readonly Driver: string
  readonly CreatedAt?: string
  readonly ClusterVolume?: { readonly ID: string }
}

export interface SpecChange {
  readonly path: string
  readonly before?: unknown
  readonly after?: unknown
}

export type StateName =
  | 'converged'
  | 'complete'
  | 'scheduled'
  | 'stopped'
  | 'updating'
  | 'pending'
  | 'rolled-back'
  | 'paused'
  | 'exited'
  | 'failing'

export interface ServiceState {
  readonly serviceId: string
  readonly serviceName: string
  readonly stack?: string
  readonly state: StateName
  readonly reason: string
  readonly running: number
  readonly desired: number
  readonly cron?: {
    readonly schedule: string
    readonly timezone: string
    readonly nextRunAt: string
    readonly run?: { readonly startedAt: string }
    readonly lastRun?: { readonly endedAt: string; readonly result: string }
  }
  readonly lastChange?: {
    readonly revision: number
    readonly setAt: string
    readonly cause?: string
    readonly changes: readonly SpecChange[] | null
  }
}

export interface Problem {
  readonly id: string
  readonly kind: string
  readonly text: string
  readonly advice: readonly { readonly text: string; readonly command?: string }[]
  readonly services: readonly string[]
  readonly nodeId?: string
  /** Set if a user has accepted the problem. */
  readonly acknowledgedAt?: string
}

export interface SwarmState {
  readonly converged: boolean
  readonly problems: readonly Problem[]
  readonly acknowledged: readonly Problem[]
  readonly summary: string
  readonly hasLeader: boolean
  readonly managers: { readonly total: number; readonly reachable: number; readonly spare: number }
  readonly disconnectedNodes: SwarmState['downNodes']
  readonly downNodes: readonly { readonly nodeId: string; readonly hostname: string }[]
  readonly services: readonly ServiceState[]
}

export interface Revision {
  readonly revision: number
  readonly current: boolean
  readonly setAt: string
  readonly cause?: string
  readonly changes: readonly SpecChange[] | null
  readonly spec: ServiceSpec
}

export interface ResourceUse {
  readonly total: number
  readonly reserved: number
  readonly free: number
}

export interface NodeVerdict {
  readonly nodeId: string
  readonly hostname: string
  readonly fits: boolean
  readonly reasons: readonly { readonly filter: string; readonly text: string }[]
  readonly nanoCpus: ResourceUse
  readonly memoryBytes: ResourceUse
  readonly activeTasks: number
  readonly activeTasksOfService: number
}

export interface Explanation {
  readonly taskId: string
  readonly taskName: string
  readonly state: string
  readonly err: string
  readonly message: string
  readonly summary: string
  readonly localData: readonly string[]
  readonly nodes: readonly NodeVerdict[]
}

export interface DrainedTask {
  readonly taskName: string
  readonly outcome: 'move' | 'move with its data' | 'move without its data' | 'wait' | 'stop'
  readonly reason: string
  readonly hostnames: readonly string[]
}

export interface DrainPlan {
  readonly tasks: readonly DrainedTask[]
}

export interface SwarmEvent {
  readonly Type: string
  readonly Action: string
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> }
  readonly time: number
  readonly timeNano: number
}

export interface Objects {
  readonly node: Node
  readonly service: Service
  readonly task: Task
  readonly network: Network
  readonly secret: DataObject
  readonly config: DataObject
  readonly volume: Volume
}

export type Kind = keyof Objects

export interface WatchMessage {
  readonly version: number
  readonly listAgain: boolean
  readonly changes: readonly {
    readonly kind: Kind
    readonly id: string
    readonly object: Objects[Kind] | null
  }[]
}
