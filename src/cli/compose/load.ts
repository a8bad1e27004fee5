// Loads Compose files into one tree, as Docker Compose does: it interpolates variables, expands the short syntax,
// resolves `include` and `extends`, and merges the files. A `Layer` is one file's tree, or the result of a merge.
import { posix } from 'node:path'
import type { Environment } from '../../compose/model.js'
import type { ReadFile } from '../../compose/project.js'
import { type Layer, rewriteLayer, applyRules } from '../../compose/layer.js'
import {
  asMapping,
  isList,
  isMapping,
  getMappingAt,
  forMappings,
  PathRules,
  asText,
  asTexts,
  getValueAt,
  without,
  type Mapping,
  type Rewrite,
  type Value,
} from '../../compose/tree.js'
import { mapValues } from '../../env/own.js'
import { parseDocuments } from './document.js'
import { createLookup, loadEnvironment, listStandardEnvFiles } from './env-file.js'
import { interpolate } from './interpolate.js'
import { extendedDefaults, longForms } from '../../compose/long-forms.js'
import { merge, uniqueItems } from './merge.js'
import { absolutePaths, defaultPaths } from './paths.js'
import { ComposeError, withLocation, Positions } from '../../compose/positions.js'
import { checkFile, checkProject } from '../../compose/schema.js'
import { splitShellWords } from '../../compose/shell-words.js'

/** The context in which the files of one project are loaded. */
export interface LoadContext {
  readonly readFile: ReadFile
  /** The variables that are available for interpolation. */
  readonly environment: Environment
  /** The base directory for relative paths. */
  readonly directory: string
  /** The chain of files that include the current one, outermost first. It is used to detect cycles. */
  readonly including: readonly string[]
  readonly warn: (text: string) => void
}

const empty: Layer = { tree: {}, positions: new Positions(), resets: [] }

/** Reads and merges Compose files. Later files override earlier ones. Resolves all `include` and `extends` keys. */
export function loadFiles(files: readonly string[], context: LoadContext): Layer {
  const layers = files.flatMap((file) => loadDocuments(file, context).map((layer) => ({ file, layer })))
  let merged = empty
  for (const { file, layer } of layers) {
    const withIncludes = includeFiles(layer, file, context)
    const complete = extendServices(withIncludes, file, context)
    merged = mergeLayers(merged, complete, context)
    checkProject(merged)
  }
  const withPaths = applyRules(merged, defaultPaths(context.directory))
  return applyRules(withPaths, fromVariables(context.environment))
}

/** Returns a layer for each YAML document of a file: interpolated, validated, in long syntax and with absolute paths. */
function loadDocuments(
  file: string,
  { readFile, environment, directory, warn }: LoadContext,
): readonly Layer[] {
  const content = readFile(file)
  if (content === undefined) throw new ComposeError(`cannot find ${file}`)
  const lookup = createLookup(environment)
  const warnOfUnset = (name: string) =>
    warn(`variable ${name} is not set: ${file} gets an empty text in its place`)

  return parseDocuments(file, content.toString('utf8'), warn).map((written) => {
    const layer = rewriteLayer(written, (value) =>
      typeof value === 'string' ? interpolate(value, lookup, warnOfUnset) : value,
    )
    checkFile(layer)
    const long = applyRules(layer, longForms)
    warnOfCutCommands(layer, warn)
    return applyRules(long, absolutePaths(directory, environment['HOME']))
  })
}

/**
 * Warns about commands that contain an unquoted shell operator such as `&&`. Compose silently drops what follows it.
 */
function warnOfCutCommands({ tree, positions }: Layer, warn: LoadContext['warn']): void {
  const services = getMappingAt(tree, 'services')
  for (const name of Object.keys(services)) {
    for (const key of ['command', 'entrypoint']) {
      const value = getMappingAt(services, name)[key]
      const operator = typeof value === 'string' ? splitShellWords(value).operator : undefined
      if (operator === undefined) continue
      const path = ['services', name, key]
      const text = `ends before the first ${operator}, as in Compose. Quote that character, or run the command with sh -c`
      warn(positions.error(text, path).message)
    }
  }
}

/**
 * If the user writes one of these keys as a list, Compose keeps it as a list while merging. It converts other keys,
 * such as `networks`, into mappings as soon as it has read their file.
 */
const keysKeptAsLists = ['environment', 'labels', 'args', 'sysctls']

/**
 * Warns about a `!reset` that Skep applies but Compose would ignore. Compose cannot reset an entry of a list, and it
 * turns some mappings into lists when it merges them.
 */
function warnOfResetsInLists(below: Layer, above: Layer, warn: LoadContext['warn']): void {
  for (const path of above.resets) {
    const isRemoved = getValueAt(below.tree, path) !== undefined && getValueAt(above.tree, path) === undefined
    if (!isRemoved) continue

    const parent = path.slice(0, -1)
    const position = above.positions.at(path)
    // The parent was written as a list if it has an item 0.
    const list = below.positions.exactlyAt([...parent, '0'])
    let isInList: boolean
    if (keysKeptAsLists.includes(parent.at(-1) ?? '')) {
      isInList = list !== undefined || below.positions.exactlyAt(parent)?.isMerged === true
    } else {
      isInList = list !== undefined && list.file === position?.file
    }
    if (!isInList) continue

    const reason = list
      ? 'in a list. Write that list as a mapping'
      : 'after a merge. Use !override on its parent'
    const text = `Skep removes this entry, unlike Compose, which cannot reset one ${reason}`
    warn(new ComposeError(text, path, position).message)
  }
}

function mergeLayers(below: Layer, above: Layer, { warn }: LoadContext): Layer {
  warnOfResetsInLists(below, above, warn)
  const kept = above.resets.reduce(without, below.tree)
  const positions = below.positions.with(above.positions)
  const tree = withLocation([], positions, () => merge(kept, above.tree))
  return {
    tree: mapValues(asMapping(tree), (value, key) => uniqueItems(value, [key])),
    positions,
    resets: above.resets,
  }
}

/** Resolves `extends` by merging each service over its base service. */
function extendServices(layer: Layer, file: string, context: LoadContext): Layer {
  let extended = layer
  for (const name of Object.keys(getMappingAt(layer.tree, 'services'))) {
    extended = extendService(extended, name, file, context, [])
  }
  return extended
}

/** @param extending the chain of base services so far, each as `FILE SERVICE`. It is used to detect cycles. */
function extendService(
  layer: Layer,
  name: string,
  file: string,
  context: LoadContext,
  extending: readonly string[],
): Layer {
  const path = ['services', name]
  const service = getMappingAt(getMappingAt(layer.tree, 'services'), name)
  const { service: baseName, file: baseFile = file } = getMappingAt(service, 'extends')
  if (typeof baseName !== 'string' || typeof baseFile !== 'string') return layer

  const refusal = (text: string) => layer.positions.error(text, [...path, 'extends'])
  const step = `${baseFile} ${baseName}`
  if (extending.includes(step)) throw refusal('services extend each other in a cycle')
  const source = baseFile === file ? layer : loadExtendedFile(baseFile, context)
  if (!Object.hasOwn(getMappingAt(source.tree, 'services'), baseName))
    throw refusal(`${baseFile} has no service ${baseName}`)

  // The base may extend another service itself. Rename it to `name`, so that the two merge.
  const complete = extendService(source, baseName, baseFile, context, [...extending, step])
  const baseService = getMappingAt(getMappingAt(complete.tree, 'services'), baseName)
  const base = {
    tree: { services: { [name]: baseService } },
    positions: complete.positions.moved(['services', baseName], path),
    resets: [],
  }

  const { extends: _, ...overrides } = service
  const merged = mergeLayers(base, { ...layer, tree: { services: { [name]: overrides } } }, context)
  const services = { ...getMappingAt(layer.tree, 'services'), ...getMappingAt(merged.tree, 'services') }
  return { ...layer, tree: { ...layer.tree, services }, positions: merged.positions }
}

/** Loads a file that `extends` refers to. Its relative paths are resolved against its own directory. */
function loadExtendedFile(file: string, context: LoadContext): Layer {
  let layer = empty
  for (const document of loadDocuments(file, { ...context, directory: posix.dirname(file) })) {
    layer = mergeLayers(layer, document, context)
  }
  return applyRules(layer, extendedDefaults)
}

/** Resolves `include`. The file's own definitions override the included ones. */
function includeFiles(layer: Layer, file: string, context: LoadContext): Layer {
  const { include = null, ...tree } = layer.tree
  const items = isList(include) ? include : []
  const included = items.map((item, index) => {
    const path = ['include', String(index)]
    return withLocation(path, layer.positions, () => loadIncludedProject(item, file, context))
  })
  const layers = [...included, { ...layer, tree }]
  return layers.reduce((below, above) => mergeLayers(below, above, context))
}

function loadIncludedProject(item: Value, file: string, context: LoadContext): Layer {
  const { directory, readFile } = context
  const settings = isMapping(item) ? item : { path: item }
  const resolvePaths = (key: string) => asTexts(settings[key]).map((path) => posix.resolve(directory, path))

  const files = resolvePaths('path')
  const [main = ''] = files
  const including = [...context.including, file]
  if (including.includes(main)) throw new Error(`includes itself: ${[...including, main].join(' → ')}`)

  const [projectDirectory = posix.dirname(main)] = resolvePaths('project_directory')
  const namedEnvFiles = resolvePaths('env_file')
  const envFiles = namedEnvFiles.length > 0 ? namedEnvFiles : listStandardEnvFiles(projectDirectory, readFile)
  const environment = loadEnvironment(envFiles, context.environment, readFile)
  return loadFiles(files, { ...context, directory: projectDirectory, environment, including })
}

/**
 * Rules for the values that a Compose file takes from `environment`. These are environment variables and build arguments
 * declared without a value, and the content of secrets and configs that name a variable.
 */
function fromVariables(environment: Environment): PathRules<Rewrite> {
  const lookup = createLookup(environment)
  const fillValues = (variables: Mapping) =>
    mapValues(variables, (value, name) => value ?? lookup(name) ?? null)
  const withContent = forMappings((source) => {
    const content = lookup(asText(source['environment']) ?? '')
    return content === undefined ? source : { ...source, content }
  })
  return new PathRules({
    'services.*.environment': forMappings(fillValues),
    'services.*.build': forMappings((build) => {
      const args = Object.entries(fillValues(getMappingAt(build, 'args'))).filter(
        ([, value]) => value !== null,
      )
      return { ...build, args: Object.fromEntries(args) }
    }),
    'secrets.*': withContent,
    'configs.*': withContent,
  })
}
