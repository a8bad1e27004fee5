import type { Dependency } from '../stacks/dependencies.js'
import type { Attempt, DeploymentKind } from '../stacks/deployment.js'
import type { ServiceVariables } from '../stacks/variables.js'
import type { NetworkSpec, ServiceSpec, WithName } from '../spec/index.js'
import type { Meta } from './meta.js'
import type { ComposeService } from './service.js'

/** An entry in a stack's history: a snapshot of what the stack contained after a deployment. */
export interface Deployment extends Meta {
  readonly stack: string
  /** Numbers the stack's deployments, starting at 1. */
  readonly number: number
  /** Absent in entries from before cluster version 3. See `getDeploymentKind`. */
  readonly kind?: DeploymentKind
  /** For a rollback of the whole stack: the number of the deployment that it has restored. */
  readonly restores?: number
  /** When this version of the stack took effect. */
  readonly setAtMs: number
  /** The user who deployed the stack. Absent if this entry records changes made directly to individual services. */
  readonly author?: string
  /** The author's description of the release, such as its Git commit. */
  readonly message?: string
  /** The latest run of this deployment. Absent if this entry only records changes of single services. */
  readonly attempt?: Attempt
  /**
   * The last runs before `attempt`, oldest first. Deploying an unchanged stack adds a run to this entry, instead of a
   * new entry.
   */
  readonly earlier?: readonly Attempt[]
  /** The Compose model that a caller of the API has sent, as JSON, without the contents of its secrets. */
  readonly model?: string
  readonly networks: readonly WithName<NetworkSpec>[]
  /** The stack's service specs. They refer to networks, configs and secrets by name instead of ID. */
  readonly services: readonly WithName<ServiceSpec>[]
  readonly dependencies: readonly Dependency[]
  readonly composeServices?: readonly ComposeService[]
  /**
   * The Compose files that the services came from. Each service belongs to at most one source, until a deployment names
   * another source for it.
   */
  readonly sources?: readonly StackSource[]
  /** Where the variables of the services came from. A service keeps its record until a deployment reports another. */
  readonly serviceVariables?: readonly ServiceVariables[]
  /** The values of the stored variables among them. Rollbacks and plans recognize a variable in a spec by these. */
  readonly storedValues?: Readonly<Record<string, string>>
}

/** The files and profiles from which `skep` has deployed services. Only `skep` interprets the paths. */
export interface StackSource {
  readonly serviceNames: readonly string[]
  /** The project's directory on the machine that has deployed. The paths of the files are relative to it. */
  readonly directory: string
  /** The same directory, relative to the top of its Git repository. */
  readonly repositoryPath?: string
  /** The Compose files, in their order. `-` is standard input. */
  readonly files: readonly string[]
  /** False if the files were found by Compose's default names, such as `compose.yaml`. */
  readonly namesFiles: boolean
  /** The env files, each with the names of those of its variables that the Compose files use. */
  readonly envFiles: readonly { readonly path: string; readonly variables: readonly string[] }[]
  readonly profiles: readonly string[]
  /** The names of the variables that the files use, and that had a value. Only from clients that report no origins. */
  readonly variables?: readonly string[]
}

/** The variables that a service's files use without a default, and that the deploying client lacks. */
export interface UnsetVariables {
  readonly serviceName: string
  readonly names: readonly string[]
}

/** A variable that the swarm stores for the deployments of a stack. The ID is `STACK/NAME`. */
export interface StackVariable extends Meta {
  readonly stack: string
  readonly name: string
  readonly value: string
  /** Set if `value` refers to other variables, in Compose's syntax. */
  readonly isTemplate?: true
  /** The earlier values that the history has in a spec, but not in `Deployment.storedValues`. Newest first. */
  readonly formerValues: readonly string[]
}

/** Remembers which Compose files a removed stack came from, until it is deployed again. The ID is the stack's name. */
export interface RemovedStack extends Meta {
  readonly sources: readonly StackSource[]
  readonly serviceVariables?: readonly ServiceVariables[]
  /** When the stack was last deployed from `sources`. */
  readonly deployedAtUnixMs: number
}

/** A service that was removed from a stack, but whose data still exists. The ID is its name in lower case. */
export interface RemovedService extends Meta {
  /** See `ServiceData.spec`. */
  readonly spec: WithName<ServiceSpec>
  /** The targets of the mounts that hold data, although `localVolumes` had no record of them. */
  readonly unrecordedTargets: readonly string[]
}
