// Looks names up in the project's Compose files. Their loader is large, so the rest of `names` imports it on demand.
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { NoComposeFile } from '../compose/locate.js'
import { findDeclaration } from '../compose/project.js'
import { findCurrentProject, readHere } from './here.js'

/** Finds a service or volume in this directory's project. @throws {ComposeError} if an invalid file may declare it. */
export function findLocalDeclaration(section: 'services' | 'volumes', key: string) {
  // If the project does not load, skip its env files: a mistake there must neither hide short names nor block full ones.
  const variables = findCurrentProject() ? {} : { COMPOSE_DISABLE_ENV_FILE: '1', COMPOSE_ENV_FILES: '' }
  return readHere((source) => findDeclaration(source, section, key), NoComposeFile, variables)
}

/** @throws {Error} if the name of another stack is also that of a service in this directory's project. */
export function mustMeanStack(name: string): void {
  const here = findCurrentProject()?.stack
  if (here !== undefined && here !== name && findLocalDeclaration('services', name) !== undefined)
    throw new Error(
      `${name} can mean stack ${name} or service ${toServiceName(here, name)}: write the service's full name, or leave this directory`,
    )
}
