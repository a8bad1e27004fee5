// The inputs of the steps in `prepare.ts`, which turn a Compose project into the specs to deploy. The steps run in the
// CLI for `skep deploy`, and on a manager for a project that is sent to the API.
import { relative } from 'node:path'
import { readNodeInfo } from '../client/ssh-endpoint.js'
import type { StackCopyTerms } from '../model/objects.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { namesContainers, resolveContainers } from '../compose/containers.js'
import { toStack, type Stack } from '../compose/stack/stack.js'
import type { Project } from '../compose/project.js'
import type { Unused } from '../compose/stack/adapt/index.js'
import type { DockerClient } from '../client/client.js'
import type { PortOwners } from '../compose/stack/report.js'
import { call } from '../routes/call.js'
import { fetchKnownServices, type KnownServices, type UserFiles } from './bind-facts.js'
import type { ImageUser, ManagerImages } from './manager-images.js'
import { withLiteralStoredValues, type DescribedVariables } from './variables.js'
import type { Wording } from './wording.js'

/** The inputs that the caller of `prepareStack` provides. */
export interface Preparation extends ImageUser {
  /** Calls a manager with the user's rights. */
  readonly api: DockerClient
  /** Each service must have an `image`. */
  readonly project: Project
  readonly options: {
    readonly dryRun: boolean
    readonly prune: boolean
    readonly pull: boolean
    readonly withRegistryAuth: boolean
    /**
     * If true, the steps do not copy built images to the swarm's image store, so that containers can start sooner. The
     * caller must then store the images in `StackDraft.unstored`.
     */
    readonly storesLater?: boolean
    /** The mounts whose data the user gives up (`--leave-data`). */
    readonly leaveData?: readonly string[] | undefined
    /** The keys of the services to deploy. Default: all of the model. */
    readonly selected?: readonly string[]
    /** The keys of the services that get new containers even without a change. */
    readonly recreated?: readonly string[]
    /** Built images that stay as they are deployed, each with its digest. The engine may have an older build, or none. */
    readonly keptImages?: readonly string[]
    /** Set if the stack becomes a copy after these steps. */
    readonly asCopy?: StackCopyTerms
    readonly variables?: DescribedVariables['fields']
  }
  /**
   * True if the user has the `deploy` role. Such a "deployer" may use neither the files nor the engine of a manager.
   */
  readonly isDeployer: boolean
  /** The images of the manager's engine. For a deployer, the images of the deployer's own engine. */
  readonly images: Pick<
    ManagerImages,
    'find' | 'findShippedPaths' | 'findUserId' | 'pull' | 'store' | 'upload'
  >
  readonly files: UserFiles
  /** Absent if the project builds nothing. */
  readonly builder?: ImageBuilder | undefined
  readonly wording: Wording
  readonly warn: (text: string) => void
}

export interface ImageBuilder {
  /**
   * Decides which images to build, and returns their tags.
   * @param running the built images that deployed services use.
   */
  plan(running: readonly string[]): Promise<readonly string[]>
  build(): Promise<void>
}

/** Everything that the steps of a deployment read. No step changes it. */
export interface DeployContext extends Preparation {
  /** The stack as the Compose files describe it. */
  readonly written: Omit<Stack, 'unused'>
  /** The manager that receives the deployment. */
  readonly managerId: string
  /** True if the swarm has only one node. */
  readonly isOneHost: boolean
  readonly known: KnownServices
  /** The current specs of the stack's services. */
  readonly current: readonly ServiceSpec[]
}

/**
 * Converts a project into a stack, and reads the state of the swarm. Warns of the keys that a swarm ignores.
 * @throws {ComposeError} if a swarm cannot run the project.
 */
export async function readContext(preparation: Preparation): Promise<DeployContext> {
  const { api, files, warn } = preparation
  const project = withLiteralStoredValues(await withoutContainerNames(preparation))
  const { unused, ...written } = toStack(project, files.readFile, await portOwners(preparation))
  const [known, swarm] = await Promise.all([
    fetchKnownServices(api, project, written.services),
    readNodeInfo(api),
  ])
  for (const key of unused) warn(unusedText(key))
  return {
    ...preparation,
    project,
    written,
    managerId: swarm.NodeID,
    isOneHost: swarm.Nodes === 1,
    known,
    current: known.deployed.filter(({ isRemoved }) => !isRemoved).map(({ spec }) => spec),
  }
}

async function withoutContainerNames({ api, project }: Preparation): Promise<Project> {
  if (!namesContainers(project.model)) return project
  const deployed = (await call(api, 'GET /services')).map(({ Spec }) => Spec)
  return resolveContainers(project, deployed)
}

/**
 * Finds out which service publishes each port. Only needed if the project publishes a range, such as `8000-8010:80`,
 * from which Skep must pick a free port.
 */
async function portOwners({ api, project }: Preparation): Promise<PortOwners> {
  const ports = Object.values(project.model.services).flatMap((service) => service.ports ?? [])
  const owners = new Map<string, string>()
  if (!ports.some(({ published }) => published?.includes('-'))) return owners

  for (const { Spec, Endpoint } of await call(api, 'GET /services')) {
    for (const { PublishedPort, Protocol = 'tcp' } of Endpoint.Ports ?? []) {
      owners.set(`${PublishedPort}/${Protocol}`, Spec.Name ?? '')
    }
  }
  return owners
}

/** Formats the warning for an ignored key, such as `web.cpu_shares is ignored in a swarm (compose.yaml:14)`. */
function unusedText({ key, text = 'is ignored in a swarm', position }: Unused): string {
  const location = position === undefined ? '' : ` (${relative('', position.file)}:${position.line})`
  return `${key} ${text}${location}`
}
