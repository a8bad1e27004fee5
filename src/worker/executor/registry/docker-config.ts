import { readFile } from 'node:fs/promises'
import Type, { type Static } from 'typebox'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { Shape } from '../../../model/shape.js'
import { askCredentialHelper } from './credential-helper.js'
import type { RegistryCredentials, RegistryLogin } from './credentials.js'

const LoginSchema = Type.Object({
  /** base64 of `name:password`. */
  auth: Type.Optional(Type.String()),
  identitytoken: Type.Optional(Type.String()),
  registrytoken: Type.Optional(Type.String()),
})
const ConfigSchema = Type.Object({
  auths: Type.Optional(Type.Record(Type.String(), LoginSchema)),
  credsStore: Type.Optional(Type.String()),
  credHelpers: Type.Optional(Type.Record(Type.String(), Type.String())),
})
const configShape = new Shape(ConfigSchema)
type DockerConfig = Static<typeof ConfigSchema>

/**
 * Finds the credentials that Docker's CLI would use on this node. Tries the registry's own credential helper, then the
 * default credential store, then the entries that `docker login` wrote to the file.
 * Behaviour: docker/cli cli/config/configfile/file.go.
 */
export class DockerConfigCredentials implements RegistryCredentials {
  readonly #env: Env
  readonly #path: string
  /** Helper calls in progress, by helper and server. Tasks that start at the same time share one call. */
  readonly #asked = new Map<string, Promise<RegistryLogin | undefined>>()

  /** @param path the path of the CLI's `config.json`. The file may be missing. */
  constructor(env: Env, path: string) {
    this.#env = env
    this.#path = path
  }

  async find(registry: string): Promise<RegistryLogin | undefined> {
    const { credHelpers = {}, credsStore = '', auths = {} } = await this.#read()
    const server = registry === 'docker.io' ? 'https://index.docker.io/v1/' : registry
    const helper = new Map(Object.entries(credHelpers)).get(server) ?? ''
    if (helper !== '') {
      const login = await this.#ask(helper, server)
      if (login === undefined) throw new Error(`docker-credential-${helper} has no credentials for ${server}`)
      return login
    }
    const stored = credsStore === '' ? undefined : await this.#ask(credsStore, server)
    return stored ?? loginIn(auths, server)
  }

  #ask(helper: string, server: string): Promise<RegistryLogin | undefined> {
    const key = `${helper} ${server}`
    const asked =
      this.#asked.get(key) ??
      askCredentialHelper(this.#env, helper, server).finally(() => this.#asked.delete(key))
    this.#asked.set(key, asked)
    return asked
  }

  async #read(): Promise<DockerConfig> {
    let text: string
    try {
      text = await readFile(this.#path, 'utf8')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return {}
      throw new Error(`the logins of this node cannot be read: ${errorText(error)}`, { cause: error })
    }
    const config = configShape.parse(text)
    if (config === undefined) throw new Error(`${this.#path} is no configuration of Docker's CLI`)
    return config
  }
}

function loginIn(auths: NonNullable<DockerConfig['auths']>, server: string): RegistryLogin | undefined {
  // Also match by host, because old CLI versions wrote keys such as `https://registry.example.com/v1/`.
  const entries = Object.entries(auths)
  const [, found] =
    entries.find(([name]) => name === server) ?? entries.find(([name]) => hostOf(name) === server) ?? []
  const { auth = '', identitytoken = '', registrytoken = '' } = found ?? {}
  const [, username, password = ''] =
    /^([^:]+):(.*)$/s.exec(Buffer.from(auth, 'base64').toString('utf8')) ?? []
  if (username === undefined && identitytoken === '' && registrytoken === '') return undefined
  return {
    ...(username !== undefined && { username, password }),
    ...(identitytoken !== '' && { identitytoken }),
    ...(registrytoken !== '' && { registrytoken }),
  }
}

function hostOf(server: string): string {
  return server.replace(/^https?:\/\//, '').replace(/\/.*$/, '')
}
