// Finds the name of a project. Commands such as `skep ps` need nothing else, so this file must not import the Compose
// loader (`load.ts`), which would slow down their start.
import { posix } from 'node:path'
import type { Environment } from '../../compose/model.js'
import { withLocation } from '../../compose/positions.js'
import { asText } from '../../compose/tree.js'
import { parseDocuments } from './document.js'
import { createLookup } from './env-file.js'
import { interpolate } from './interpolate.js'
import { projectEnvironment, type ProjectFiles } from './locate.js'

export const getProjectDirectory = ({ directory, files }: ProjectFiles) =>
  directory ?? posix.dirname(files[0] ?? '')

/** Returns the name that a project has by default, without loading its services. @throws {ComposeError} */
export function resolveProjectName(source: ProjectFiles): string {
  const directory = getProjectDirectory(source)
  const variables = projectEnvironment(directory, source)
  return (variables['COMPOSE_PROJECT_NAME'] || writtenName(source, variables) || posix.basename(directory))
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, '')
    .replace(/^[_-]+/, '')
}

export const parseLayers = ({ files, readFile }: ProjectFiles) =>
  files.flatMap((file) => parseDocuments(file, readFile(file)?.toString('utf8') ?? ''))

/**
 * Returns the top-level `name` from the last Compose file that sets one. It is read before the rest of the project,
 * because other values can refer to it through interpolation.
 */
function writtenName(source: ProjectFiles, environment: Environment): string | undefined {
  // Parsing YAML is slow, so skip the files that do not contain the word `name`.
  const files = source.files.filter((file) => /\bname\b/.test(source.readFile(file)?.toString() ?? ''))
  const { tree, positions } =
    parseLayers({ ...source, files }).findLast((layer) => asText(layer.tree['name'])) ?? {}
  return (
    positions &&
    withLocation(['name'], positions, () =>
      interpolate(asText(tree?.['name']) ?? '', createLookup(environment)),
    )
  )
}
