import type { Spec } from '../../../src/model/spec/index.js'
import type { DrainPlan } from '../../../src/routes/schema/placement.js'
import type { ConfigSchema } from '../../../src/routes/schema/objects.js'
import type { EventMessageSchema } from '../../../src/routes/schema/system.js'
import type * as Api from '../../../src/routes/schema/types.js'
import type { VolumeSchema } from '../../../src/routes/schema/volumes.js'
import type { WatchMessageSchema } from '../../../src/routes/schema/watch.js'

/** The dashboard's names for the API's responses. They come from the schemas behind openapi/openapi.json. */

export type {
  AuditResponse as AuditRecord,
  GrantsResponse as Grants,
  UserResponse as User,
} from '../../../src/routes/schema/access.js'
export type {
  BackupList,
  BackupSnapshot,
  BackupState,
  RestorePlan,
} from '../../../src/routes/schema/backups.js'
export type { DrillState } from '../../../src/routes/schema/drills.js'
export type { OperationResponse } from '../../../src/routes/schema/long-operations.js'
export type { Run } from '../../../src/routes/schema/runs.js'
export type { SiteResponse as Site, TrafficHistory } from '../../../src/routes/schema/sites.js'
export type {
  DeployPlan,
  Explanation,
  History,
  PlannedChange,
  SpecChange,
  StackHistory,
} from '../../../src/routes/schema/types.js'
export type { DrainPlan }

export type Node = Api.NodeResponse
export type Service = Api.ServiceResponse
export type Port = NonNullable<Service['Endpoint']['Ports']>[number]
export type Task = Api.TaskResponse
export type Network = Api.NetworkResponse
/** A config, or a secret, which has the same fields except `Spec.Data`. */
export type DataObject = Spec<typeof ConfigSchema>
export type Volume = Spec<typeof VolumeSchema>

export type SwarmState = Api.SwarmState
export type ServiceState = SwarmState['services'][number]
export type StateName = ServiceState['state']
export type Problem = SwarmState['problems'][number] & Partial<SwarmState['acknowledged'][number]>
export type Revision = Api.History['revisions'][number]
export type Deployment = Api.StackHistory['deployments'][number]
export type NodeVerdict = Api.Explanation['nodes'][number]
export type ResourceUse = NodeVerdict['nanoCpus']
export type DrainedTask = DrainPlan['tasks'][number]
export type SwarmEvent = Spec<typeof EventMessageSchema>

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

export type WatchMessage = Spec<typeof WatchMessageSchema>
