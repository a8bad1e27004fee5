// Finds the name of a project. Commands such as `skep ps` need nothing else, so this file must not import the Compose
// loader (`load.ts`), which would slow down their start.
import { posix } from 'node:path'
import type { Layer } from '../../compose/layer.js'
import { withLocation } from '../../compose/positions.js'
import { ProjectSize } from '../../compose/size.js'
import { asText } from '../../compose/tree.js'
import { parseDocuments } from './document.js'
import { countingLookup, createLookup } from './env-file.js'
import { interpolate } from '../../compose/interpolate.js'
import { projectEnvironment, type ProjectFiles } from './locate.js'
import { ProjectReader } from './reader.js'

export const getProjectDirectory = ({ directory, files }: ProjectFiles) =>
  directory ?? posix.dirname(files[0] ?? '')

/** Returns the name that a project has by default, without loading its services. @throws {ComposeError} */
export function resolveProjectName(source: ProjectFiles): string {
  const directory = getProjectDirectory(source)
  const variables = projectEnvironment(directory, source)
  return (variables['COMPOSE_PROJECT_NAME'] || writtenName(source) || posix.basename(directory))
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, '')
    .replace(/^[_-]+/, '')
}

/** Parses the project's files whose text is wanted, as they are written. It skips the others, because YAML is slow. */
export function parseLayers(
  isWanted: (text: string) => boolean,
  { files, readFile }: ProjectFiles,
): readonly Layer[] {
  const reader = new ProjectReader(readFile)
  return files.flatMap((file) => {
    const text = reader.text(file) ?? ''
    return isWanted(text) ? parseDocuments(file, text, reader.size) : []
  })
}

/**
 * Returns the top-level `name` from the last Compose file that sets one. It is read before the rest of the project,
 * because other values can refer to it through interpolation.
 */
function writtenName(source: ProjectFiles): string | undefined {
  const { tree, positions } =
    parseLayers((text) => /\bname\b/.test(text), source).findLast((layer) => asText(layer.tree['name'])) ?? {}
  if (positions === undefined) return undefined
  const written = asText(tree?.['name']) ?? ''
  const needed = [...written.matchAll(/\$\{?(\w+)/g)].map(([, name = '']) => name)
  const environment =
    needed.length === 0 ? {} : projectEnvironment(getProjectDirectory(source), source, needed)
  const lookup = countingLookup(createLookup(environment), new ProjectSize())
  return withLocation(['name'], positions, () => interpolate(written, lookup))
}
