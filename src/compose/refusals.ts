// When the swarm refuses a spec, this finds the key of the Compose model that caused it.
import { SwarmError, type ErrorDetails } from '../model/errors.js'
import type { Project } from './project.js'
import { toServiceNames } from './stack/adapt/swarm-names.js'
import { findComposeKey } from '../model/stacks/compose-keys.js'

/** The section and key of each object of a model, by its kind and name in the swarm, as in `service shop_web`. */
export type ObjectPaths = ReadonlyMap<string, readonly [section: string, key: string]>

export function objectPaths(model: Project['model']): ObjectPaths {
  const services = Object.entries(model.services).flatMap(([key, service]) =>
    toServiceNames(model.name, key, service).map((name) => [`service ${name}`, ['services', key]] as const),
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
  const keys = findComposeKey(field)?.split('.') ?? []
  return [...path, ...keys]
}

/** Makes an error name the model's key instead of the spec's field, because the caller sent only a model. */
export function withModelPath(error: unknown, paths: ObjectPaths): unknown {
  if (!(error instanceof SwarmError)) return error
  const { code, details } = error
  const field = pathOfRefusal(details, paths)?.join('.')
  if (field === undefined) return error
  return new SwarmError(code, `${field}: ${describeRefusal(error)}`, {
    cause: error,
    details: { ...details, field },
  })
}

/** Returns the reason for a refusal, without the path of the spec's field. */
export function describeRefusal({ message, details }: Pick<SwarmError, 'message' | 'details'>): string {
  if (details.text !== undefined) return details.text
  return details.field ? message.replace(`${details.field}: `, '') : message
}
