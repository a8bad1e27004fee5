import type { Environment } from '../compose/env-file.js'
import { locateProject } from '../compose/locate.js'
import { loadProject, type Project } from '../compose/project.js'
import { readIfThere } from './files.js'

/** Flags of the command. */
interface Source {
  readonly composeFile?: readonly string[] | undefined
  readonly envFile?: readonly string[] | undefined
  readonly projectDirectory?: string | undefined
  readonly profile?: readonly string[] | undefined
}

/**
 * Reads the Compose files, and prints what deserves a warning.
 * @param name of the stack; without it, the project's name.
 * @throws {ComposeError} with file, line and key of what is wrong.
 */
export function readProject(name: string | undefined, source: Source): Project {
  const project = loadProject({
    ...locateProject({
      workingDirectory: process.cwd(),
      files: source.composeFile ?? [],
      envFiles: source.envFile ?? [],
      directory: source.projectDirectory,
      environment: { ...process.env } as Environment,
      readFile: readIfThere,
    }),
    ...(name !== undefined && { name }),
    profiles: source.profile ?? [],
  })
  for (const warning of project.warnings) console.error(`! ${warning}`)
  return project
}
