/** Login for a registry: a name and its password, or a token. Spelled as in `X-Registry-Auth`. */
export interface RegistryLogin {
  readonly username?: string
  readonly password?: string
  readonly identitytoken?: string
  readonly registrytoken?: string
}

/** A node's own logins. */
export interface RegistryCredentials {
  /**
   * Looked up again for each pull, and kept by nobody: they may be good for minutes only.
   * @param registry `docker.io`, `localhost:5000`.
   * @returns undefined where the node has none.
   * @throws {Error} why they could not be had. The text holds no secret.
   */
  find(registry: string): Promise<RegistryLogin | undefined>
}

/** The value of `X-Registry-Auth`. Padded: engines take one without its padding for no login at all. */
export function registryAuthHeader(login: RegistryLogin): string {
  return Buffer.from(JSON.stringify(login)).toString('base64').replaceAll('+', '-').replaceAll('/', '_')
}
