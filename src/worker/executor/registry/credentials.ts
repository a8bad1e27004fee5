/** Registry credentials: a user name and password, or a token. The field names are those of `X-Registry-Auth`. */
export interface RegistryLogin {
  readonly username?: string
  readonly password?: string
  readonly identitytoken?: string
  readonly registrytoken?: string
}

/** The registry credentials that are configured on this node. */
export interface RegistryCredentials {
  /**
   * Looks up the credentials for a registry. Never cache the result, because it may expire within minutes.
   * @param registry a registry's host, such as `docker.io` or `localhost:5000`.
   * @returns undefined if the node has no credentials for it.
   * @throws {Error} if the lookup fails. The message contains no secrets.
   */
  find(registry: string): Promise<RegistryLogin | undefined>
}

/** Encodes an `X-Registry-Auth` header. It keeps the base64 padding, because engines ignore an unpadded value. */
export function registryAuthHeader(login: RegistryLogin): string {
  return Buffer.from(JSON.stringify(login)).toString('base64').replaceAll('+', '-').replaceAll('/', '_')
}
