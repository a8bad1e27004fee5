import { resolve } from 'node:path'
import type { Environment } from '../../compose/env-file.js'
import { loadProject } from '../../compose/project.js'
import { withLocalDataLabels } from '../../compose/stack/local-data.js'
import { toStack, type Stack } from '../../compose/stack/stack.js'
import { composeFiles, readIfThere } from './files.js'

/** Flags of the command. */
interface Source {
  readonly 'compose-file'?: readonly string[] | undefined
  readonly 'env-file'?: readonly string[] | undefined
  readonly profile?: readonly string[] | undefined
}

/**
 * Reads the Compose files, and prints what deserves a warning.
 * @throws {ComposeError} with file, line and key of what is wrong.
 */
export function readStack(name: string, source: Source): Stack {
  const environment = { ...process.env } as Environment
  const profiles = source.profile ?? (environment['COMPOSE_PROFILES'] ?? '').split(',')
  const project = loadProject({
    files: composeFiles(source['compose-file'] ?? []),
    envFiles: (source['env-file'] ?? []).map((file) => resolve(file)),
    name,
    profiles,
    environment,
    readFile: readIfThere,
  })
  for (const warning of project.warnings) console.error(`! ${warning}`)
  const stack = toStack(project, readIfThere)
  return { ...stack, services: stack.services.map(withLocalDataLabels) }
}
