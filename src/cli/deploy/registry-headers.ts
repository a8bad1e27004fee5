import { join } from 'node:path'
import { registryAuthHeader } from '../../worker/executor/registry/credentials.js'
import { DockerConfigCredentials } from '../../worker/executor/registry/docker-config.js'
import { parseImageReference } from '../../model/images/image-reference.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { configDirectory } from '../../client/contexts.js'
import { env } from '../env.js'

/**
 * Builds the `X-Registry-Config` header from the Docker CLI's logins for the registries that the services use.
 * @throws {Error} if a credential helper fails.
 */
export async function buildRegistryHeaders(
  services: readonly ServiceSpec[],
): Promise<Readonly<Record<string, string>>> {
  const credentials = userCredentials()
  const registries = new Set(
    services.flatMap(({ TaskTemplate: task }) => parseRegistry(task?.ContainerSpec?.Image ?? '') ?? []),
  )
  const logins = new Map<string, object>()
  for (const registry of registries) {
    const login = await credentials.find(registry)
    if (login !== undefined) logins.set(registry, login)
  }
  return {
    'X-Registry-Config': Buffer.from(JSON.stringify(Object.fromEntries(logins))).toString('base64url'),
  }
}

/**
 * Builds the `X-Registry-Auth` header for pulling an image, from the Docker CLI's login.
 * @throws {Error} if a credential helper fails.
 */
export async function pullHeaders(image: string): Promise<Readonly<Record<string, string>>> {
  const login = await userCredentials().find(parseRegistry(image) ?? '')
  return login === undefined ? {} : { 'X-Registry-Auth': registryAuthHeader(login) }
}

function userCredentials(): DockerConfigCredentials {
  return new DockerConfigCredentials(env, join(configDirectory(process.env), 'config.json'))
}

function parseRegistry(image: string): string | undefined {
  return parseImageReference(image)?.domain
}
