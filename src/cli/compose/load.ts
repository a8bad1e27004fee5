import { posix } from 'node:path'
import { parseDocuments, type Layer } from './document.js'
import { lookupIn, parseEnvFile, type Environment } from './env-file.js'
import { interpolate } from './interpolate.js'
import { longForms } from './long-forms.js'
import { merge, uniqueItems } from './merge.js'
import { absolutePaths } from './paths.js'
import { ComposeError, located, Positions } from './positions.js'
import { checkSchema } from './schema.js'
import { shellWords } from './shell-words.js'
import {
  asMapping,
  isList,
  isMapping,
  mappingAt,
  mapValues,
  textsOf,
  without,
  type PathRules,
  type Rewrite,
  type Value,
} from './tree.js'
import { resolveVariables } from './variables.js'

/** Returns a file's content, or undefined if it does not exist. @throws {FolderError} for a folder. */
export type ReadFile = (path: string) => Buffer | undefined

/** Thrown when a path that must be a file is a folder. */
export class FolderError extends Error {
  constructor(path: string) {
    super(`${path} is a folder, not a file`)
  }
}

/**
 * Whether `path` exists and is not a folder. Many Python projects have a folder named `.env`, which Compose ignores.
 */
export function hasFile(path: string, readFile: ReadFile): boolean {
  try {
    return readFile(path) !== undefined
  } catch (error) {
    if (error instanceof FolderError) return false
    throw error
  }
}

/** The context in which the files of one project are loaded. */
export interface LoadContext {
  readonly readFile: ReadFile
  /** The variables that are available for interpolation. */
  readonly environment: Environment
  /** The base folder for relative paths. */
  readonly directory: string
  /** The chain of files that include the current one, outermost first. It is used to detect cycles. */
  readonly including: readonly string[]
  readonly warn: (text: string) => void
}

const empty: Layer = { tree: {}, positions: new Positions(), resets: [] }

/** Reads and merges Compose files. Later files override earlier ones. Resolves all `include` and `extends` keys. */
export function loadFiles(files: readonly string[], context: LoadContext): Layer {
  const layers = files.flatMap((file) => documents(file, context).map((layer) => ({ file, layer })))
  const merged = layers.reduce((below, { file, layer }) => {
    const complete = includeFiles(extendServices(layer, file, context), file, context)
    return mergeLayers(below, complete)
  }, empty)
  return { ...merged, tree: resolveVariables(merged.tree, context.environment) }
}

function documents(file: string, { readFile, environment, directory, warn }: LoadContext): readonly Layer[] {
  const content = readFile(file)
  if (content === undefined) throw new ComposeError(`cannot find ${file}`)
  return parseDocuments(file, content.toString('utf8')).map((written) => {
    const lookup = lookupIn(environment)
    const missing = (name: string) =>
      warn(`variable ${name} is not set: ${file} gets an empty text in its place`)
    const layer = changed(written, (value) =>
      typeof value === 'string' ? interpolate(value, lookup, missing) : value,
    )
    checkSchema(layer)
    const long = changedByRules(layer, longForms)
    warnOfCutCommands(layer, warn)
    return changedByRules(long, absolutePaths(directory, environment['HOME']))
  })
}

/**
 * Warns about commands that contain an unquoted shell operator such as `&&`. Compose silently drops what follows it.
 */
function warnOfCutCommands({ tree, positions }: Layer, warn: LoadContext['warn']): void {
  const services = mappingAt(tree, 'services')
  for (const name of Object.keys(services)) {
    for (const key of ['command', 'entrypoint']) {
      const value = mappingAt(services, name)[key]
      const operator = typeof value === 'string' ? shellWords(value).operator : undefined
      if (operator === undefined) continue
      const path = ['services', name, key]
      const text = `ends before the first ${operator}, as in Compose. Quote that character, or run the command with sh -c`
      warn(new ComposeError(text, path, positions.at(path)).message)
    }
  }
}

/** Applies `change` to every value in the tree. Adds the value's file and line to any error. */
function changed(layer: Layer, change: Rewrite): Layer {
  const visit: Rewrite = (value, path) => {
    const own = located(path, layer.positions, () => change(value, path))
    if (isList(own)) return own.map((item, index) => visit(item, [...path, String(index)]))
    return isMapping(own) ? mapValues(own, (item, key) => visit(item, [...path, key])) : own
  }
  return { ...layer, tree: mapValues(layer.tree, (value, key) => visit(value, [key])) }
}

function changedByRules(layer: Layer, rules: PathRules<Rewrite>): Layer {
  return changed(layer, (value, path) => rules.at(path)?.(value, path) ?? value)
}

function mergeLayers(below: Layer, above: Layer): Layer {
  const kept = above.resets.reduce(without, below.tree)
  const positions = below.positions.with(above.positions)
  const tree = located([], positions, () => merge(kept, above.tree))
  return {
    tree: mapValues(asMapping(tree), (value, key) => uniqueItems(value, [key])),
    positions,
    resets: below.resets,
  }
}

/** Resolves `extends` by merging each service over its base service. */
function extendServices(layer: Layer, file: string, context: LoadContext): Layer {
  return Object.keys(mappingAt(layer.tree, 'services')).reduce(
    (extended, name) => extendService(extended, name, file, context, []),
    layer,
  )
}

function extendService(
  layer: Layer,
  name: string,
  file: string,
  context: LoadContext,
  extending: readonly string[],
): Layer {
  const path = ['services', name]
  const service = mappingAt(mappingAt(layer.tree, 'services'), name)
  const { service: baseName, file: baseFile = file } = mappingAt(service, 'extends')
  if (typeof baseName !== 'string' || typeof baseFile !== 'string') return layer
  const extendsPath = [...path, 'extends']
  const step = `${baseFile} ${baseName}`
  if (extending.includes(step)) {
    throw new ComposeError(
      'services extend each other in a cycle',
      extendsPath,
      layer.positions.at(extendsPath),
    )
  }
  const source = baseFile === file ? layer : extendedFile(baseFile, context)
  if (!Object.hasOwn(mappingAt(source.tree, 'services'), baseName)) {
    throw new ComposeError(
      `${baseFile} has no service ${baseName}`,
      extendsPath,
      layer.positions.at(extendsPath),
    )
  }
  const complete = extendService(source, baseName, baseFile, context, [...extending, step])
  const base = {
    tree: { services: { [name]: mappingAt(mappingAt(complete.tree, 'services'), baseName) } },
    positions: complete.positions.moved(['services', baseName], path),
    resets: [],
  }
  const { extends: _, ...own } = service
  const merged = mergeLayers(base, { ...layer, tree: { services: { [name]: own } } })
  const services = { ...mappingAt(layer.tree, 'services'), ...mappingAt(merged.tree, 'services') }
  return { ...layer, tree: { ...layer.tree, services }, positions: merged.positions }
}

/** Loads a file that `extends` refers to. Its relative paths are resolved against its own folder. */
function extendedFile(file: string, context: LoadContext): Layer {
  return documents(file, { ...context, directory: posix.dirname(file) }).reduce(mergeLayers, empty)
}

/** Resolves `include`. The file's own definitions override the included ones. */
function includeFiles(layer: Layer, file: string, context: LoadContext): Layer {
  const { include = null, ...tree } = layer.tree
  const own = { ...layer, tree }
  const included = (isList(include) ? include : []).map((item, index) => {
    const path = ['include', String(index)]
    return located(path, layer.positions, () => includedProject(item, file, context))
  })
  return [...included, own].reduce((below, above) => ({ ...mergeLayers(below, above), resets: layer.resets }))
}

function includedProject(item: Value, file: string, context: LoadContext): Layer {
  const { directory, readFile } = context
  const settings = isMapping(item) ? item : { path: item }
  const resolved = (key: string) => textsOf(settings[key]).map((path) => posix.resolve(directory, path))
  const files = resolved('path')
  const [main = ''] = files
  const including = [...context.including, file]
  if (including.includes(main)) throw new Error(`includes itself: ${[...including, main].join(' → ')}`)
  const [inner = posix.dirname(main)] = resolved('project_directory')
  const named = resolved('env_file')
  const standard = posix.join(inner, '.env')
  const envFiles = named.length > 0 || !hasFile(standard, readFile) ? named : [standard]
  const environment = loadEnvironment(envFiles, context.environment, readFile)
  return loadFiles(files, { ...context, directory: inner, environment, including })
}

/** Reads env files, and returns their variables merged with `outer`, which takes precedence. */
export function loadEnvironment(
  files: readonly string[],
  outer: Environment,
  readFile: ReadFile,
): Environment {
  const read = files.reduce<Environment>((earlier, file) => {
    const content = readFile(file)
    if (content === undefined) throw new ComposeError(`cannot find ${file}`)
    try {
      return parseEnvFile(content.toString('utf8'), lookupIn(outer), earlier)
    } catch (error) {
      throw new ComposeError(`${file}: ${(error as Error).message}`)
    }
  }, {})
  return { ...read, ...outer }
}
