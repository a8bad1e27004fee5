// Finds the place in a Compose model that a refusal of its specs is about.
import { SwarmError, type ErrorDetails } from '../model/errors.js'
import { optionNames } from '../model/labels/container-options.js'
import type { Project } from './project.js'
import { toServiceName } from './stack/adapt/swarm-names.js'

/** The section and key of each object of a model, by its kind and name in the swarm, as in `service shop_web`. */
export type ObjectPaths = ReadonlyMap<string, readonly [section: string, key: string]>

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
const optionLabels = ['container-name', ...optionNames]

export function objectPaths(model: Project['model']): ObjectPaths {
  const services = Object.keys(model.services).map(
    (key) => [`service ${toServiceName(model.name, key)}`, ['services', key]] as const,
  )
  const others = (['network', 'secret', 'config'] as const).flatMap((kind) =>
    Object.entries(model[`${kind}s`]).map(
      ([key, { name }]) => [`${kind} ${name}`, [`${kind}s`, key]] as const,
    ),
  )
  return new Map<string, readonly [string, string]>([...services, ...others])
}

/** Returns undefined if the refusal names no object of the model. */
export function pathOfRefusal(
  { kind, name, field = '' }: ErrorDetails,
  paths: ObjectPaths,
): readonly string[] | undefined {
  const path = paths.get(`${kind} ${name}`)
  if (path === undefined || kind !== 'service') return path
  const label = optionLabels.find((label) => field === `Labels[skep.${label}]`)
  const inner = label?.replace('-', '_') ?? keysOfFields.find(([, pattern]) => pattern.test(field))?.[0]
  return [...path, ...(inner?.split('.') ?? [])]
}

/** Replaces the field of a spec with the path in the model, for a caller who has sent only that. Keeps other errors. */
export function withModelPath(error: unknown, paths: ObjectPaths): unknown {
  if (!(error instanceof SwarmError)) return error
  const { code, details, message } = error
  const field = pathOfRefusal(details, paths)?.join('.')
  if (field === undefined) return error
  const text = details.text ?? message.replace(`${details.field}: `, '')
  return new SwarmError(code, `${field}: ${text}`, { cause: error, details: { ...details, field } })
}
