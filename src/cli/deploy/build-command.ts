import { constants } from 'node:fs'
import { resolve } from 'node:path'
import { configDirectory } from '../../client/contexts.js'
import { mayAccess } from '../../client/endpoint.js'

/** Behaviour: docker/cli, cli-plugins/manager/manager_unix.go. */
const systemDirectories = ['local/lib', 'local/libexec', 'lib', 'libexec'].map((lib) => `/usr/${lib}/docker`)

/**
 * Returns the executable that takes the arguments of `docker build`, and its variables. Like Compose, this prefers buildx
 * itself. `docker` would start it three times, which almost doubles the time of a cached build.
 * @param given variables that point the docker CLI at an engine.
 */
export function findBuildCommand(given: NodeJS.ProcessEnv): { path: string; variables: NodeJS.ProcessEnv } {
  // Attestations contain a timestamp, and so would give every build a different digest.
  const variables = { ...given, BUILDX_NO_DEFAULT_ATTESTATIONS: '1' }
  // buildx alone may ignore these settings.
  const needsDocker = given['DOCKER_BUILDKIT'] || given['DOCKER_HOST']?.startsWith('tcp:')
  const buildx = [configDirectory(given), ...systemDirectories]
    .map((directory) => resolve(directory, 'cli-plugins/docker-buildx'))
    .find((path) => mayAccess(path, constants.X_OK))
  // Only the context's own builder puts the result into the engine's image store. `docker` chooses it by itself.
  return needsDocker || buildx === undefined
    ? { path: 'docker', variables: { ...variables, BUILDX_BUILDER: undefined } }
    : { path: buildx, variables: { ...variables, BUILDX_BUILDER: given['DOCKER_CONTEXT'] ?? 'default' } }
}
