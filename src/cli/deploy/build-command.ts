import { constants } from 'node:fs'
import { resolve } from 'node:path'
import { configDirectory } from '../../client/contexts.js'
import { mayAccess } from '../../client/endpoint.js'

/**
 * The directories whose `cli-plugins` the docker CLI searches.
 * Behaviour: docker/cli, cli-plugins/manager/manager_unix.go.
 */
const systemDirectories = ['local/lib', 'local/libexec', 'lib', 'libexec'].map((lib) => `/usr/${lib}/docker`)

/**
 * Returns the executable that takes the arguments of `docker build`, and its variables. Like Compose, it runs the
 * buildx plugin directly if possible. `docker build` would start the plugin three times, which almost doubles the time
 * of a cached build.
 * @param given variables that point the docker CLI at an engine.
 */
export function findBuildCommand(given: NodeJS.ProcessEnv): { path: string; variables: NodeJS.ProcessEnv } {
  // Attestations contain a timestamp, and so would give every build a different digest.
  const variables = { ...given, BUILDX_NO_DEFAULT_ATTESTATIONS: '1' }
  // When run directly, buildx may ignore these settings, so go through `docker`.
  const needsDocker = given['DOCKER_BUILDKIT'] || given['DOCKER_HOST']?.startsWith('tcp:')
  const buildx = [configDirectory(given), ...systemDirectories]
    .map((directory) => resolve(directory, 'cli-plugins/docker-buildx'))
    .find((path) => mayAccess(path, constants.X_OK))
  // Make sure that the build uses the Docker context's default builder, because only that one puts the result into the
  // engine's image store. `docker build` picks it automatically, but buildx must be told.
  return needsDocker || buildx === undefined
    ? { path: 'docker', variables: { ...variables, BUILDX_BUILDER: undefined } }
    : { path: buildx, variables: { ...variables, BUILDX_BUILDER: given['DOCKER_CONTEXT'] ?? 'default' } }
}
