// Reads a Compose project that a client has sent to the API. The client has already resolved it with `docker compose
// config`, because a manager cannot read the user's files, and knows only the stack's stored variables.
import { isDeepStrictEqual } from 'node:util'
import { ownValue } from '../env/own.js'
import { formatLimit, limits } from '../model/limits.js'
import { hideInError } from '../model/text/hide-values.js'
import { describeCutCommand, findCutCommands } from './commands.js'
import { completeModel } from './complete.js'
import { toLongForms } from './expand.js'
import { fromVariables } from './from-variables.js'
import { interpolate, type Lookup } from './interpolate.js'
import { preStartKeys } from './keys/hooks.js'
import { rewriteLayer, applyRules, type Layer } from './layer.js'
import type { ComposeModel } from './keys/types.js'
import { ComposeError, Positions } from './positions.js'
import type { Project, ProjectVariables } from './project.js'
import { checkReferences, withoutUnused } from './references.js'
import { checkProject } from './schema.js'
import { checkServiceCount, countPortRanges, ProjectSize } from './size.js'
import { findStoredVariables } from './stored-variables.js'
import type { StoredVariable } from '../model/stacks/variables.js'
import {
  asMapping,
  isList,
  isMapping,
  forMappings,
  PathRules,
  asText,
  without,
  type Mapping,
  type Path,
  type Rewrite,
  type Value,
} from './tree.js'
import { VariableUses } from './variable-uses.js'

/** Far more levels than the schema has. It bounds the recursion into `x-` extensions, which may nest freely. */
const maxDepth = limits.modelDepth.max

/**
 * Reads the output of `docker compose config --format json` as the project `stack`. Short forms work too.
 * @throws {ComposeError} with the path of a value that is invalid, or that needs the user's files or variables.
 */
export function readResolved(json: Value, stack: string, stored: readonly StoredVariable[] = []): Project {
  try {
    return readModel(json, stack, stored)
  } catch (error) {
    throw hideInError(
      error,
      stored.map(({ value }) => value),
    )
  }
}

function readModel(json: Value, stack: string, stored: readonly StoredVariable[]): Project {
  if (!isMapping(json))
    throw new ComposeError(
      "the body must be a JSON object, as 'docker compose config --format json' prints it",
    )
  const positions = new Positions()
  const sent = Object.fromEntries(Object.entries(json).filter(([, value]) => value !== null))
  const byName = findStoredVariables(stored)
  const uses = new VariableUses()
  const lookupAt = (path: Path) => uses.observe((name) => byName.get(name), path)
  const written = applyRules(rewriteLayer({ tree: sent, positions, resets: [] }, fillIn(lookupAt)), asWritten)
  checkServiceCount(written)
  checkProject(written)
  countPortRanges(written, new ProjectSize())
  if (sent['services'] === undefined)
    throw new ComposeError('is required', ['services'], undefined, 'missing')
  const warnings: string[] = []
  const { tree } = [userMachineRules, renaming(written, stack, warnings), fromVariables(lookupAt)].reduce(
    applyRules,
    toLongForms(written),
  )
  const [cut] = findCutCommands({ tree })
  // The client has filled in the variables, so the command may hold a password.
  if (cut !== undefined) throw new ComposeError(describeCutCommand(cut.operator), cut.path)
  const complete = completeModel(tree, stack)
  // Compose leaves out the services of inactive profiles, but not the optional dependencies on them.
  const optional = Object.values(complete.services)
    .flatMap(({ depends_on: others = {} }) => Object.entries(others))
    .flatMap(([key, { required }]) => (required ? [] : [[key, {}] as const]))
  checkReferences(complete, Object.fromEntries(optional), positions)
  const model = withoutUnused(complete)
  checkSources(model)
  const variables: ProjectVariables = {
    stored,
    storedTexts: stored.map(({ value }) => value),
    describe: (key) => [
      { groups: uses.describe(key, model.services[key]), absentEnvFiles: [], envFiles: [] },
    ],
    inImages: uses.inImages,
    checkUnset(key) {
      for (const { refusal } of uses.list(key, model.services[key]).values()) if (refusal) throw refusal
    },
  }
  return { model, directory: '/', positions, environment: {}, variables, warnings, inactive: {} }
}

/**
 * Fills in variables, and turns `$$` back into `$`. Compose doubles each dollar sign, also in keys, so that its output
 * is a valid Compose file.
 */
const fillIn =
  (lookupAt: (path: Path) => Lookup): Rewrite =>
  (value, path) => {
    if (path.length > maxDepth)
      throw new ComposeError(
        `is nested too deeply: the limit is ${formatLimit(limits.modelDepth)}`,
        path.slice(0, 3),
      )
    if (isMapping(value))
      return Object.fromEntries(Object.entries(value).map(([key, item]) => [key.replaceAll('$$', '$'), item]))
    if (typeof value !== 'string') return value
    return interpolate(value, lookupAt(path), (name, use) => {
      // A bare name may be a part of a password.
      const variable = use === 'bare' ? 'a variable' : `the variable ${name}`
      refuse(
        `has ${variable}, which the stack has not stored: store it, fill it in, or write $$ for a dollar sign`,
      )
    })
  }

/** Undoes the changes that Compose makes when it prints a model. */
const asWritten = new PathRules<Rewrite>({
  'services.*': forMappings(withoutCopiesInHooks),
  // Compose leaves out limits that are zero.
  'services.*.ulimits.*': forMappings((limit) => ({ soft: 0, hard: 0, ...limit })),
  // Compose prints these keys capitalized, which its own schema refuses.
  'services.*.blkio_config.*.*': forMappings((device) =>
    Object.fromEntries(Object.entries(device).map(([key, value]) => [key.toLowerCase(), value])),
  ),
  // Compose fills in the default target. Remove it, because another spelling of the same path would change the spec and
  // restart the tasks.
  'services.*.secrets.*': forMappings((secret) =>
    secret['target'] === `/run/secrets/${asText(secret['source'])}` ? without(secret, ['target']) : secret,
  ),
})

/** Newer versions of Compose copy the keys of a service into its `pre_start` hooks, where the table refuses most. */
function withoutCopiesInHooks(service: Mapping): Mapping {
  const { pre_start: hooks } = service
  if (!isList(hooks)) return service
  const isOwn = ([name, value]: readonly [string, Value]) =>
    Object.hasOwn(preStartKeys, name) || !isDeepStrictEqual(value, ownValue(service, name))
  const written = hooks.map((hook) =>
    isMapping(hook) ? Object.fromEntries(Object.entries(hook).filter(isOwn)) : hook,
  )
  return { ...service, pre_start: written }
}

function refuse(text: string): never {
  throw new Error(text)
}

const unresolved = () => refuse("is not resolved: send the output of 'docker compose config --format json'")

function mustBeNodePath(path: Value | undefined): void {
  if (!/^(\/|\{\{)/.test(asText(path) ?? ''))
    refuse(
      'needs files of your machine: write the absolute path on a node, or use a named volume or a config',
    )
}

/** Refuses the keys that need the user's machine, and drops those that Compose has already resolved there. */
const userMachineRules = new PathRules<Rewrite>({
  include: unresolved,
  'services.*.extends': unresolved,
  'services.*.env_file': unresolved,
  'services.*.pre_start.*.env_file': unresolved,
  'services.*.label_file': unresolved,
  'services.*': (value, path) => {
    const { build, ...service } = asMapping(value)
    if (build !== undefined && !service['image'])
      throw new ComposeError(
        'a manager builds nothing: push the image to a registry, and name it under `image`',
        [...path, 'build'],
      )
    // Compose keeps `label_file` in its output even after it has copied the file's entries to `labels`.
    return service['labels'] === undefined ? service : without(service, ['label_file'])
  },
  'services.*.volumes.*': forMappings((mount) => {
    if (mount['type'] === 'bind') mustBeNodePath(mount['source'])
    return without(mount, ['x-origin'])
  }),
  'volumes.*.driver_opts': forMappings((options) => {
    if (options['o'] === 'bind') mustBeNodePath(options['device'])
    return options
  }),
})

/**
 * Returns rules that drop the names that Compose has derived from its project, such as `shop_data`, so that the
 * resources are named after the stack instead. Otherwise two stacks from one directory would share their volumes.
 * @param warnings gets a line for each renamed volume, because the user may have written the old name on purpose.
 */
function renaming({ tree }: Layer, stack: string, warnings: string[]): PathRules<Rewrite> {
  const project = asText(tree['name']) ?? stack
  const rename: Rewrite = (value, [kind, key]) => {
    const { name, ...resource } = asMapping(value)
    if (project === stack || resource['external'] === true || name !== `${project}_${key}`) return value
    if (kind === 'volumes')
      warnings.push(
        `volume ${project}_${key} is called ${stack}_${key} in this stack. To keep a name that the file sets, resolve it with COMPOSE_PROJECT_NAME=${stack}`,
      )
    return resource
  }
  return new PathRules({
    'networks.*': rename,
    'volumes.*': rename,
    'configs.*': rename,
    'secrets.*': rename,
  })
}

/** @throws {ComposeError} if a config or secret needs a file or a variable of the user's machine. */
function checkSources(model: ComposeModel): void {
  for (const kind of ['configs', 'secrets'] as const) {
    for (const [key, { external, content, file, environment }] of Object.entries(model[kind])) {
      const lacksValue = file !== undefined || (environment !== undefined && content === undefined)
      if (external === true || !lacksValue) continue
      const [member, reason] =
        file === undefined
          ? ['environment', 'the stack has not stored this variable']
          : ['file', 'a manager reads no file of your machine']
      throw new ComposeError(
        `${reason}: send the value as \`content\` instead, or create the ${kind.slice(0, -1)} first and set \`external: true\``,
        [kind, key, member],
      )
    }
  }
}
