import { mapValues } from '../env/own.js'
import type { ComposeModel } from './model.js'
import { asMapping, isMapping, mappingAt, type Mapping } from './tree.js'

/** Adds Compose's defaults: resource names, the default network, and dependencies that other keys imply. */
export function completeModel(tree: Mapping, project: string): ComposeModel {
  const services = mapValues(mappingAt(tree, 'services'), (service) => completeService(asMapping(service)))
  const named = (kind: string) =>
    mapValues(mappingAt(tree, kind), (resource, key) => {
      const { name, ...others } = asMapping(resource)
      return { name: name ?? (others['external'] === true ? key : `${project}_${key}`), ...others }
    })
  const model: unknown = {
    name: project,
    services,
    networks: { default: { name: `${project}_default` }, ...named('networks') },
    volumes: named('volumes'),
    configs: named('configs'),
    secrets: named('secrets'),
  }
  // The cast is safe because every file was validated against the schema, and all short syntax has been expanded.
  return model as ComposeModel
}

function completeService({ network_mode: mode = '', ...others }: Mapping): Mapping {
  // Treat an empty `network_mode` as unset. It typically comes from `${MODE:-}` when the variable is not set.
  const service: Mapping = mode === '' ? others : { ...others, network_mode: mode }
  const networks = mappingAt(service, 'networks')
  const written = mapValues(mappingAt(service, 'depends_on'), (dependency) => ({
    required: true,
    ...asMapping(dependency),
  }))
  const dependencies = { ...impliedDependencies(service), ...written }
  const { build, logging } = service
  return {
    ...service,
    ...(mode === '' && Object.keys(networks).length === 0 ? { networks: { default: null } } : {}),
    ...(Object.keys(dependencies).length === 0 ? {} : { depends_on: dependencies }),
    ...(isMapping(logging) ? { logging: completeLogging(logging) } : {}),
    ...(isMapping(build) ? { build: completeBuild(build) } : {}),
  }
}

function completeLogging({ options, ...others }: Mapping): Mapping {
  return isMapping(options) ? { ...others, options: mapValues(options, (value) => value ?? '') } : others
}

function completeBuild(build: Mapping): Mapping {
  return build['dockerfile_inline'] === undefined ? { dockerfile: 'Dockerfile', ...build } : build
}

/** Returns the dependencies implied by shared namespaces (such as `network_mode`), `links` and `volumes_from`. */
function impliedDependencies(service: Mapping): Mapping {
  const texts = (key: string) => [service[key] ?? []].flat().filter((item) => typeof item === 'string')
  const shared = ['network_mode', 'ipc', 'pid', 'uts', 'cgroup']
    .flatMap(texts)
    .flatMap((mode) => (mode.startsWith('service:') ? [mode.slice('service:'.length)] : []))
  const linked = texts('links').map((link) => link.split(':', 1)[0] ?? '')
  const mounted = texts('volumes_from')
    .filter((source) => !source.startsWith('container:'))
    .map((source) => source.split(':', 1)[0] ?? '')
  const depends = (restart: boolean) => (name: string) =>
    [name, { condition: 'service_started', restart, required: true }] as const
  return Object.fromEntries([...mounted.map(depends(false)), ...[...shared, ...linked].map(depends(true))])
}
