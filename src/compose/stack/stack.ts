import type { Dependency } from '../../model/stacks/dependencies.js'
import { hideInError } from '../../model/text/hide-values.js'
import type { ComposeService, StackSource, UnsetVariables } from '../../model/objects.js'
import type { DataNode } from '../../model/volumes/service-data.js'
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stacks/stack.js'
import type { ComposeModel, Named, NetworkModel, SourceModel } from '../keys/types.js'
import { withLocation } from '../positions.js'
import { type Project, DirectoryError, type ReadFile } from '../project.js'
import { adaptToSwarm, type Unused } from './adapt/index.js'
import { toDependencies, toPreStartDependencies } from './dependencies.js'
import { undefinedIfEmpty, omitUndefined } from './present.js'
import type { PortOwners } from './report.js'
import { toServiceSpec } from './service.js'
import { formatLimit, limits } from '../../model/limits.js'
import { checkDeploymentSize } from '../size.js'
import type { VariableReport } from '../../model/stacks/variables.js'
import type { StackOriginals } from '../../model/stacks/original-files.js'

/** The objects of a stack. It omits `external` objects, which already exist. */
export interface Stack {
  readonly networks: readonly NetworkSpec[]
  readonly configs: readonly ConfigSpec[]
  readonly secrets: readonly SecretSpec[]
  readonly services: readonly ServiceSpec[]
  readonly dependencies: readonly Dependency[]
  /** For each service, which update settings the Compose file sets and which it leaves to Skep's defaults. */
  readonly composeServices?: readonly ComposeService[]
  /** The Compose files and profiles that the stack was deployed from. */
  readonly sources?: readonly StackSource[]
  readonly variables?: VariableReport
  readonly changeVariable?: readonly string[]
  readonly unsetVariables?: readonly UnsetVariables[]
  /** For some mounts, the node that has or must get their data. */
  readonly dataNodes?: readonly DataNode[]
  readonly originals?: StackOriginals
  /** The names of the project's services that `services` leaves out, and that stay as they are. */
  readonly untouched?: readonly string[]
  /** Compose keys that a swarm ignores, or treats differently. */
  readonly unused: readonly Unused[]
}

/**
 * Converts a project to Docker's specs, as `docker stack deploy` does. The jobs of `pre_start` hooks are only in the
 * dependencies: `src/deploy/pre-start.ts` adds their specs.
 * @throws {ComposeError} for features that a swarm cannot provide.
 */
export function toStack(project: Project, readFile: ReadFile, deployed?: PortOwners): Stack {
  try {
    return translateProject(project, readFile, deployed)
  } catch (error) {
    throw hideInError(error, project.variables.storedTexts)
  }
}

function translateProject(project: Project, readFile: ReadFile, deployed: PortOwners | undefined): Stack {
  const { positions } = project
  checkDeploymentSize(project)
  const { model, unused } = adaptToSwarm(project, deployed)
  for (const [key, { image }] of Object.entries(model.services)) {
    if (image === undefined) throw positions.error('must be set', ['services', key, 'image'])
  }

  let sourceBytes = 0
  const convertSources = (kind: 'configs' | 'secrets') =>
    listNonExternal(model[kind]).map(([key, source]) => {
      const spec = withLocation([kind, key], positions, () => toSourceSpec(source, model, readFile))
      sourceBytes += Buffer.byteLength(spec.Data ?? '', 'base64')
      if (sourceBytes <= limits.projectSourceBytes.max) return spec
      const limit = formatLimit(limits.projectSourceBytes)
      throw positions.error(
        `the secrets and configs exceed the limit of ${limit}: keep large files in an image`,
        [kind, key],
      )
    })
  const networks = listNonExternal(model.networks).map(([, network]) => toNetworkSpec(network, model))
  const configs = convertSources('configs')
  const secrets = convertSources('secrets')
  const services = Object.entries(model.services).map(([key, service]) =>
    withLocation(['services', key], positions, () => toServiceSpec(key, service, model)),
  )
  const written = toDependencies(model)
  const dependencies = [...written, ...toPreStartDependencies(model, written)]
  return { networks, configs, secrets, services, dependencies, unused }
}

function listNonExternal<T extends { readonly external?: boolean }>(
  resources: Named<T>,
): readonly (readonly [string, T])[] {
  return Object.entries(resources).filter(([, { external }]) => external !== true)
}

function toNetworkSpec(network: NetworkModel, model: ComposeModel): NetworkSpec {
  const { driver: ipamDriver, config } = network.ipam ?? {}
  const pools = config?.map(({ subnet, gateway, ip_range: range, aux_addresses: others }) =>
    omitUndefined({ Subnet: subnet, Gateway: gateway, IPRange: range, AuxiliaryAddresses: others }),
  )
  return omitUndefined<NetworkSpec>({
    Name: network.name,
    Driver: network.driver,
    Internal: network.internal,
    Attachable: network.attachable,
    EnableIPv4: network.enable_ipv4,
    EnableIPv6: network.enable_ipv6,
    IPAM: undefinedIfEmpty(
      omitUndefined<NonNullable<NetworkSpec['IPAM']>>({ Driver: ipamDriver, Config: pools }),
    ),
    Options: network.driver_opts,
    Labels: { ...network.labels, [stackLabel]: model.name },
  })
}

function toSourceSpec(source: SourceModel, model: ComposeModel, readFile: ReadFile): ConfigSpec & SecretSpec {
  const { name, file, content, environment, labels, driver, template_driver: template } = source
  const data = file === undefined ? content : readSource(file, readFile)
  if (data === undefined && driver === undefined) {
    throw new Error(file === undefined ? `variable ${environment} is not set` : `cannot find ${file}`)
  }
  if (data?.length === 0)
    throw new Error('is empty, and a swarm stores no empty data; give it a value, or remove it')
  return omitUndefined<ConfigSpec & SecretSpec>({
    Name: name,
    Labels: { ...labels, [stackLabel]: model.name },
    Data: data === undefined ? undefined : Buffer.from(data).toString('base64'),
    Driver: driver === undefined ? undefined : omitUndefined({ Name: driver, Options: source.driver_opts }),
    Templating: template === undefined ? undefined : { Name: template },
  })
}

function readSource(file: string, readFile: ReadFile): Buffer | undefined {
  try {
    return readFile(file)
  } catch (error) {
    if (!(error instanceof DirectoryError)) throw error
    const remedy =
      'list the directory under the `volumes` of its services with :ro, and Skep ships it as a secret'
    throw new Error(`${error.message}; ${remedy}`, { cause: error })
  }
}
