// Finds the variables that each service of a project uses, and where their values come from.
import { groupBy } from '../env/group-by.js'
import { getOrInsert } from '../env/maps.js'
import { hasValue, type VariableGroup, type VariableOrigin } from '../model/stacks/variables.js'
import type { Lookup } from './interpolate.js'
import type { ServiceModel } from './keys/types.js'
import type { Layer } from './layer.js'
import { asText, getMappingAt, getValueAt, type Path } from './tree.js'

export interface Variable {
  readonly value: string | undefined
  readonly origin: VariableOrigin
  /** The variables that its value was made from. */
  readonly references?: readonly string[]
  /** Set if the value was misread. That matters only to a service that uses it. */
  readonly refusal?: Error | undefined
}

export type FindVariable = (name: string) => Variable | undefined

/** Returns a variable of this origin, unless its value is empty. */
export function toVariable(value: string | undefined, origin: VariableOrigin): Variable {
  return { value, origin: value ? origin : 'none' }
}

/** Groups variables by their origin and env file. */
export function groupVariables(
  variables: readonly { readonly name: string; readonly origin: VariableOrigin; readonly envFile?: string }[],
): readonly VariableGroup[] {
  const groups = groupBy(variables, ({ origin, envFile }) => JSON.stringify([origin, envFile]))
  return [...groups.values()].map((group) => {
    const { origin = 'none', envFile } = group[0] ?? {}
    return { origin, ...(envFile !== undefined && { envFile }), names: group.map(({ name }) => name).sort() }
  })
}

const unset: Variable = { value: undefined, origin: 'none' }

/** An entry is a service or a resource, such as `services.web`. All services depend on `include`. */
export const toEntry = (path: Path): string =>
  path[0] === 'include' ? 'include' : path.slice(0, 2).join('.')

export class VariableUses {
  readonly #byEntry = new Map<string, Map<string, Variable>>()
  /** The entries of the services that each service extends. Services of different files may share a name. */
  readonly #bases = new Map<string, Set<string>>()
  /** The variables that the `image` of any service names. */
  readonly inImages = new Set<string>()

  /** Returns a lookup that records each variable for the value at `path`. */
  observe(find: FindVariable, path: Path): Lookup {
    return (name) => {
      this.note([name], find, path)
      if (path[0] === 'services' && path[2] === 'image') this.inImages.add(name)
      return find(name)?.value
    }
  }

  /** Records these variables, and those that they refer to. */
  note(names: readonly string[], find: FindVariable, path: Path): void {
    const used = getOrInsert(this.#byEntry, toEntry(path), () => new Map<string, Variable>())
    const pending = new Set(names)
    for (const name of pending) {
      const variable = find(name) ?? unset
      const known = used.get(name)
      // An included project may have a value that the including one lacks.
      if (known === variable || (known !== undefined && !hasValue(variable.origin))) continue
      used.set(name, variable)
      for (const reference of variable.references ?? []) pending.add(reference)
    }
  }

  noteExtends({ tree }: Layer): void {
    for (const key of Object.keys(getMappingAt(tree, 'services'))) {
      const base = asText(getValueAt(tree, ['services', key, 'extends', 'service']))
      if (base !== undefined)
        getOrInsert(this.#bases, `services.${key}`, () => new Set()).add(`services.${base}`)
    }
  }

  /** Returns the entries whose values end up in a service. */
  listEntries(key: string, service: ServiceModel = {}): readonly string[] {
    const { networks = {}, volumes = [], configs = [], secrets = [] } = service
    const entries = new Set([
      'include',
      `services.${key}`,
      ...Object.keys(networks).map((network) => `networks.${network}`),
      ...volumes.map(({ source }) => `volumes.${source}`),
      ...configs.map(({ source }) => `configs.${source}`),
      ...secrets.map(({ source }) => `secrets.${source}`),
    ])
    for (const entry of entries) for (const base of this.#bases.get(entry) ?? []) entries.add(base)
    return [...entries]
  }

  /** Returns the variables that the Compose files name for a service. */
  list(key: string, service: ServiceModel | undefined): ReadonlyMap<string, Variable> {
    const variables = new Map<string, Variable>()
    for (const entry of this.listEntries(key, service)) {
      for (const [name, variable] of this.#byEntry.get(entry) ?? []) {
        if (!hasValue(variables.get(name)?.origin)) variables.set(name, variable)
      }
    }
    // Skep sets it itself.
    variables.delete('COMPOSE_PROJECT_NAME')
    return variables
  }

  describe(key: string, service: ServiceModel | undefined): readonly VariableGroup[] {
    return groupVariables([...this.list(key, service)].map(([name, { origin }]) => ({ name, origin })))
  }
}
