import { ComposeError } from '../../compose/positions.js'
import { serviceNameOf } from '../../compose/stack/adapt/swarm-names.js'
import type { ErrorDetails } from '../../model/errors.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { DaemonError } from '../../client/daemon-client.js'
import type { Project } from '../../compose/project.js'

/** Adds the position in the Compose file to an error in which the daemon refuses an object. Returns others unchanged. */
export function withPosition(error: unknown, { model, positions }: Project): unknown {
  if (!(error instanceof DaemonError)) return error
  const path = pathOfRefusal(error.details, model)
  if (path === undefined) return error
  const { reason, text = error.message } = error.details
  const advice = reason === 'port-in-use' ? '; publish another port' : ''
  return new ComposeError(text + advice, path, positions.at(path))
}

/** Returns the key under which the Compose file has the service with this name in the swarm. */
export function keyOfService(name: string | undefined, model: Project['model']): string | undefined {
  return Object.keys(model.services).find((key) => serviceNameOf(model.name, key) === name)
}

/** Returns an error with the position of a service's `image`. */
export function imageError(text: string, { Name }: ServiceSpec, { model, positions }: Project): ComposeError {
  const path = ['services', keyOfService(Name, model) ?? '', 'image']
  return new ComposeError(text, path, positions.at(path))
}

/** The Compose keys of the fields that the daemon may refuse. The first match counts. */
const keysOfFields = Object.entries({
  volumes: /\.Mounts/,
  secrets: /\.Secrets/,
  configs: /\.Configs/,
  networks: /Networks\[/,
  ports: /\.Ports/,
  image: /\.Image$/,
  hostname: /\.Hostname$/,
  environment: /\.Env/,
  stop_grace_period: /\.StopGracePeriod/,
  healthcheck: /\.Healthcheck/,
  'deploy.restart_policy': /\.RestartPolicy/,
  'deploy.placement': /\.Placement/,
  cap_add: /\.CapabilityAdd/,
  sysctls: /\.Sysctls/,
  ulimits: /\.Ulimits/,
  oom_score_adj: /\.OomScoreAdj/,
  logging: /\.LogDriver/,
  labels: /ContainerSpec\.Labels/,
  'deploy.resources': /\.Resources/,
  'deploy.replicas': /^Mode/,
  'deploy.labels': /^Labels/,
})

/** The labels `skep.NAME` that stand for a Compose key of the same name. */
const optionLabels = [
  'container-name',
  'devices',
  'gpus',
  'ipc',
  'pid',
  'privileged',
  'security-opt',
  'shm-size',
]

function pathOfRefusal(
  { kind, name, field = '' }: ErrorDetails,
  model: Project['model'],
): readonly string[] | undefined {
  if (kind !== 'service') {
    const section = (['networks', 'secrets', 'configs'] as const).find((one) => one === `${kind}s`)
    const [key] = Object.entries(section ? model[section] : {}).find(([, one]) => one.name === name) ?? []
    return section && key !== undefined ? [section, key] : undefined
  }
  const key = keyOfService(name, model)
  if (key === undefined) return undefined
  const label = optionLabels.find((one) => field === `Labels[skep.${one}]`)
  const inner = label?.replace('-', '_') ?? keysOfFields.find(([, pattern]) => pattern.test(field))?.[0]
  return ['services', key, ...(inner?.split('.') ?? [])]
}

/**
 * Prevents pruning from removing a service whose profile is inactive. Compose's `--remove-orphans` keeps these too.
 * @throws {ComposeError} if such a service is deployed.
 */
export function checkPrune({ model, inactive, positions }: Project, deployed: readonly ServiceSpec[]): void {
  for (const [key, { profiles: [profile] = [] }] of Object.entries(inactive)) {
    const name = serviceNameOf(model.name, key)
    if (!deployed.some(({ Name }) => Name === name)) continue
    const path = ['services', key, 'profiles']
    const text = `pruning would remove ${name}, which is still in the file: add --profile ${profile} to keep it, or run 'docker service rm ${name}'`
    throw new ComposeError(text, path, positions.at(path))
  }
}
