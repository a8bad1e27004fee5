// Loads Compose files into one tree, as Docker Compose does: it interpolates variables, expands the short syntax,
// resolves `include` and `extends`, and merges the files. A `Layer` is one file's tree, or the result of a merge.
import { posix } from 'node:path'
import { countCommandWords, findCutCommands, refuseCutCommand } from '../../compose/commands.js'
import { toLongForms } from '../../compose/expand.js'
import { fromVariables } from '../../compose/from-variables.js'
import { plainDependency } from '../../compose/keys/service.js'
import { type Layer, rewriteLayer, applyRules } from '../../compose/layer.js'
import { ComposeError, withLocation } from '../../compose/positions.js'
import { checkFile, checkProject } from '../../compose/schema.js'
import { checkServiceCount, countPortRanges, describeTooDeep } from '../../compose/size.js'
import {
  isList,
  isMapping,
  forMappings,
  PathRules,
  asTexts,
  type Path,
  type Rewrite,
  type Value,
} from '../../compose/tree.js'
import { limits } from '../../model/limits.js'
import { parseDocuments } from './document.js'
import { countingLookup, describeUnset, listStandardEnvFiles, readVariables } from './env-file.js'
import { extendServices } from './extends.js'
import { interpolate, type Lookup, type Use } from '../../compose/interpolate.js'
import { mergeLayers, type MergeContext } from './layers.js'
import { absolutePaths, defaultPaths } from './paths.js'
import type { ProjectReader } from './reader.js'
import { toOutline, type Outline } from './outline.js'
import { refuseUnset, type UnsetUse } from './unset-variables.js'
import { toEntry, type FindVariable, type VariableUses } from '../../compose/variable-uses.js'
import { getOrInsert } from '../../env/maps.js'

/** The context in which the files of one project are loaded. */
export interface LoadContext {
  readonly reader: ProjectReader
  /** Finds the variables that are available for interpolation. */
  readonly find: FindVariable
  /** The base directory for relative paths. */
  readonly directory: string
  /** The chain of files that include the current one, outermost first. It is used to detect cycles. */
  readonly including: readonly string[]
  /** Gets the refusal of each command with a shell operator. It applies only if an active service keeps that command. */
  readonly cutCommands: Map<string, ComposeError>
  readonly uses: VariableUses
  /** Gets the values that an unset variable spoils, by their entry. They matter only to the services that get them. */
  readonly spoiled: Map<string, UnsetUse[]>
  readonly outline: Outline | undefined
  readonly warn: (text: string) => void
}

const forMerging = ({ reader, warn }: LoadContext): MergeContext => ({ size: reader.size, warn })

/** Reads and merges Compose files. Later files override earlier ones. Resolves all `include` and `extends` keys. */
export function loadFiles(files: readonly string[], context: LoadContext): Layer {
  const { directory } = context
  const merging = forMerging(context)
  const layers = files.flatMap((file) =>
    loadDocuments(file, context).map((layer) =>
      extendServices(
        includeFiles(layer, file, context),
        file,
        (base) => loadExtendedFile(base, context),
        merging,
      ),
    ),
  )
  const merged = mergeLayers(layers, merging, checkProject)
  checkServiceCount(merged)
  const withPaths = applyRules(merged, defaultPaths(directory))
  return applyRules(
    withPaths,
    fromVariables((path) => lookupAt(path, context)),
  )
}

function lookupAt(path: Path, { uses, find, reader }: LoadContext): Lookup {
  return countingLookup(uses.observe(find, path), reader.size)
}

/** Fills in the variables of one value, and reports the unset ones. */
function fillIn(
  written: string,
  path: Path,
  file: string,
  { positions }: Layer,
  context: LoadContext,
): string {
  if (!written.includes('$')) return written
  const missing = new Map<string, { readonly name: string; readonly use: Use }>()
  const result = interpolate(written, lookupAt(path, context), (name, use) =>
    missing.set(`${use} ${name}`, { name, use }),
  )
  for (const { name, use } of missing.values()) {
    const unset = { path, positions, written, result, name, use }
    if (refuseUnset(unset) !== undefined) {
      getOrInsert(context.spoiled, toEntry(path), () => []).push(unset)
      break
    }
    if (use !== 'guarded') context.warn(describeUnset(name, file))
  }
  return result
}

/** Returns a layer for each YAML document of a file: interpolated, validated, in long syntax and with absolute paths. */
function loadDocuments(file: string, context: LoadContext): readonly Layer[] {
  const { reader, directory, cutCommands, uses, outline, warn } = context
  const text = reader.text(file)
  if (text === undefined) throw new ComposeError(`cannot find ${file}`)
  const documents = parseDocuments(file, text, reader.size, warn)
  reader.countDocuments(Math.max(documents.length, 1), file)

  return documents.map((whole) => {
    checkServiceCount(whole)
    const written = outline === undefined ? whole : toOutline(whole, outline)
    const layer = rewriteLayer(written, (value, path) =>
      typeof value === 'string' ? fillIn(value, path, file, written, context) : value,
    )
    checkFile(layer)
    countPortRanges(layer, reader.size)
    countCommandWords(layer, reader.size)
    const long = toLongForms(layer)
    uses.noteExtends(long)
    for (const cut of findCutCommands(long)) cutCommands.set(cut.command, refuseCutCommand(cut, written))
    return applyRules(long, absolutePaths(directory, context.find('HOME')?.value))
  })
}

/** Defaults for a file that `extends` names. Compose applies them before it merges or checks that file's services. */
const extendedDefaults = new PathRules<Rewrite>({
  'services.*.depends_on.*': forMappings((dependency) => ({ ...plainDependency, ...dependency })),
})

/** Loads a file that `extends` refers to. Its relative paths are resolved against its own directory. */
function loadExtendedFile(file: string, context: LoadContext): Layer {
  const documents = loadDocuments(file, { ...context, directory: posix.dirname(file) })
  return applyRules(mergeLayers(documents, forMerging(context)), extendedDefaults)
}

/** Resolves `include`. The file's own definitions override the included ones. */
function includeFiles(layer: Layer, file: string, context: LoadContext): Layer {
  const { include = null, ...tree } = layer.tree
  const own = { ...layer, tree }
  if (!isList(include)) return own
  const included = include.map((item, index) =>
    withLocation(['include', String(index)], layer.positions, () => loadIncludedProject(item, file, context)),
  )
  return mergeLayers([...included, own], forMerging(context))
}

function loadIncludedProject(item: Value, file: string, context: LoadContext): Layer {
  const { directory, reader, warn } = context
  const settings = isMapping(item) ? item : { path: item }
  const resolvePaths = (key: string) => asTexts(settings[key]).map((path) => posix.resolve(directory, path))

  const files = resolvePaths('path')
  const [main = ''] = files
  const including = [...context.including, file]
  if (including.includes(main)) throw new Error(`includes itself: ${[...including, main].join(' → ')}`)
  if (including.length > limits.projectDepth.max) throw new Error(describeTooDeep('files'))

  const [projectDirectory = posix.dirname(main)] = resolvePaths('project_directory')
  const namedEnvFiles = resolvePaths('env_file')
  const envFiles =
    namedEnvFiles.length > 0 ? namedEnvFiles : listStandardEnvFiles(projectDirectory, reader.readFile)
  const own = readVariables(envFiles, (name) => context.find(name)?.value, reader, warn)
  if (own.brokenLine !== undefined && context.outline === undefined) throw own.brokenLine
  const find: FindVariable = (name) => {
    const outer = context.find(name)
    return outer?.value === undefined ? (own.variables.get(name) ?? outer) : outer
  }
  const project = loadFiles(files, { ...context, directory: projectDirectory, find, including })
  // The including file merges and checks all of it again.
  if (including.length > 1) reader.size.addValue(project.tree)
  return project
}
