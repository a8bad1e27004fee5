import type { Environment } from '../../compose/model.js'
import { lookupIn } from './env-file.js'
import { isMapping, mappingAt, mapValues, type Mapping, type Value } from '../../compose/tree.js'

/**
 * Fills in the values that a Compose file takes from `environment`. These are environment variables and build arguments
 * declared without a value, and the content of secrets and configs that name a variable.
 */
export function resolveVariables(tree: Mapping, environment: Environment): Mapping {
  const lookup = lookupIn(environment)
  const known = (variables: Mapping) => mapValues(variables, (value, name) => value ?? lookup(name) ?? null)
  const service = (value: Value): Value => {
    if (!isMapping(value)) return value
    const { environment: own, build } = value
    const args = isMapping(build) ? Object.entries(known(mappingAt(build, 'args'))) : []
    return {
      ...value,
      ...(isMapping(own) ? { environment: known(own) } : {}),
      ...(isMapping(build)
        ? { build: { ...build, args: Object.fromEntries(args.filter(([, arg]) => arg !== null)) } }
        : {}),
    }
  }
  const source = (value: Value): Value => {
    const variable = isMapping(value) ? value['environment'] : undefined
    const content = typeof variable === 'string' ? lookup(variable) : undefined
    return isMapping(value) && content !== undefined ? { ...value, content } : value
  }
  const changes: Readonly<Record<string, (value: Value) => Value>> = {
    services: service,
    secrets: source,
    configs: source,
  }
  return mapValues(tree, (value, key) => {
    const change = changes[key]
    return isMapping(value) && change !== undefined ? mapValues(value, change) : value
  })
}
