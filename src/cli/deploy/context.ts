import { existsSync } from 'node:fs'
import { Type } from 'typebox'
import { DaemonClient } from '../../client/daemon-client.js'
import { dockerEnvironment, proxyVariables } from '../../client/endpoint.js'
import { Shape } from '../../model/shape.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { call } from '../api/call.js'
import { splitBuilds, type ImageBuild } from '../compose/builds/builds.js'
import { withDefaultVariables } from '../compose/project.js'
import { toStack, type Stack } from '../../compose/stack/stack.js'
import { readIfThere } from '../files.js'
import type { Project } from '../../compose/project.js'
import type { ApplyOptions } from './apply.js'
import { knownServices, type KnownServices } from './bind-facts.js'
import { Builder } from './builder.js'
import { ManagerImages } from './manager-images.js'
import { unusedText } from './text.js'

/** The flags of `skep deploy`. */
export interface DeployOptions extends ApplyOptions {
  readonly host?: string | undefined
  readonly build: boolean
  /** The Docker context in which a deployer builds. */
  readonly buildOn: string
  readonly pull: boolean
}

/** Everything that the steps of a deployment read. No step changes it. */
export interface DeployContext {
  readonly api: DaemonClient
  readonly options: DeployOptions
  readonly project: Project
  /** The stack as the Compose files describe it. */
  readonly written: Omit<Stack, 'unused'>
  readonly builds: readonly ImageBuild[]
  /** A deployer may use neither the files nor the engine of a manager. */
  readonly isDeployer: boolean
  /** The manager that receives the deployment. */
  readonly managerId: string
  readonly isOneHost: boolean
  readonly known: KnownServices
  /** The current specs of the stack's services. */
  readonly current: readonly ServiceSpec[]
  /** The images of the engine that builds: the manager's, or a deployer's own. */
  readonly images: ManagerImages
  readonly builder: Builder
}

const swarmShape = new Shape(
  Type.Object({ Swarm: Type.Object({ NodeID: Type.String(), Nodes: Type.Optional(Type.Integer()) }) }),
)

/**
 * Converts a project into a stack, and reads the state of the swarm. Prints the keys that a swarm ignores.
 * @throws {ComposeError} if a swarm cannot run the project.
 */
export async function readContext(
  api: DaemonClient,
  loaded: Project,
  options: DeployOptions,
): Promise<DeployContext> {
  const proxied = withDefaultVariables(loaded, proxyVariables(options.host, process.env))
  const { builds, project } = splitBuilds(proxied, existsSync)
  const { unused, ...written } = toStack(project, readIfThere)
  for (const key of unused) console.error(unusedText(key))

  const isDeployer = (await call(api, 'GET /skep/v1/whoami')).role !== 'admin'
  const known = await knownServices(api, project.model.name)
  const { Swarm: swarm } = await api.read(swarmShape, 'GET', '/info')
  const engine = isDeployer
    ? ownEngine(options.buildOn)
    : { api, environment: dockerEnvironment(options.host, process.env) }
  const images = new ManagerImages(engine.api)
  return {
    api,
    options,
    project,
    written,
    builds,
    isDeployer,
    managerId: swarm.NodeID,
    isOneHost: swarm.Nodes === 1,
    known,
    current: known.deployed.flatMap(({ spec, isRemoved }) => (isRemoved ? [] : spec)),
    images,
    builder: new Builder(images, project.positions, engine.environment),
  }
}

/** Returns a client for the engine of a Docker context, and the variables that point the docker CLI at it. */
function ownEngine(context: string) {
  const own = {
    ...process.env,
    DOCKER_HOST: undefined,
    DOCKER_TLS_VERIFY: undefined,
    DOCKER_CONTEXT: context,
  }
  return { api: new DaemonClient(undefined, own), environment: dockerEnvironment(undefined, own) }
}
