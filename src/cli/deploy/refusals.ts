import { ComposeError } from '../../compose/positions.js'
import type { ErrorDetails } from '../../model/errors.js'
import { DaemonError } from '../../client/daemon-client.js'
import type { Project } from '../../compose/project.js'
import { keyOfService } from '../../deploy/refusals.js'

/** Adds the position in the Compose file to an error in which the daemon refuses an object. Returns others unchanged. */
export function withPosition(error: unknown, { model, positions }: Project): unknown {
  if (!(error instanceof DaemonError)) return error
  const path = pathOfRefusal(error.details, model)
  if (path === undefined) return error
  const { reason, text = error.message } = error.details
  const advice = reason === 'port-in-use' ? '; publish another port' : ''
  return new ComposeError(text + advice, path, positions.at(path))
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
