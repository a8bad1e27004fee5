import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import Type, { type Static } from 'typebox'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { Shape } from '../../../model/validation/shape.js'
import type { RegistryCredentials, RegistryLogin } from './credentials.js'
import { decodeText } from '../../../model/text/decode.js'

/** The timeout is long, because the credential helpers of cloud providers make network requests. */
const timeoutMs = 30_000
const maxReasonLength = 200

const ResponseSchema = Type.Object({ Username: Type.String(), Secret: Type.String() })
const responseShape = new Shape(ResponseSchema)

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
    return stored ?? findLogin(auths, server)
  }

  #ask(helper: string, server: string): Promise<RegistryLogin | undefined> {
    const key = `${helper} ${server}`
    const running = this.#asked.get(key)
    if (running !== undefined) return running
    const asked = askCredentialHelper(this.#env, helper, server).finally(() => this.#asked.delete(key))
    this.#asked.set(key, asked)
    return asked
  }

  async #read(): Promise<DockerConfig> {
    let text: string
    try {
      text = decodeText(await readFile(this.#path), this.#path)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return {}
      throw new Error(`the logins of this node cannot be read: ${errorText(error)}`, { cause: error })
    }
    const config = configShape.parse(text)
    if (config === undefined) throw new Error(`${this.#path} is no configuration of Docker's CLI`)
    return config
  }
}

/** Returns the node's own logins: those of the user that runs skepd. */
export function nodeCredentials(env: Env): RegistryCredentials {
  const directory = process.env['DOCKER_CONFIG'] ?? join(homedir(), '.docker')
  return new DockerConfigCredentials(env, join(directory, 'config.json'))
}

function findLogin(auths: NonNullable<DockerConfig['auths']>, server: string): RegistryLogin | undefined {
  const entries = Object.entries(auths)
  let entry = entries.find(([name]) => name === server)
  // Also match by host, because old CLI versions wrote keys such as `https://registry.example.com/v1/`.
  entry ??= entries.find(([name]) => parseHost(name) === server)
  if (entry === undefined) return undefined

  const { auth = '', identitytoken = '', registrytoken = '' } = entry[1]
  const decoded = Buffer.from(auth, 'base64').toString('utf8')
  const [, username, password = ''] = /^([^:]+):(.*)$/s.exec(decoded) ?? []
  if (username === undefined && identitytoken === '' && registrytoken === '') return undefined
  return {
    ...(username !== undefined && { username, password }),
    ...(identitytoken !== '' && { identitytoken }),
    ...(registrytoken !== '' && { registrytoken }),
  }
}

function parseHost(server: string): string {
  return server.replace(/^https?:\/\//, '').replace(/\/.*$/, '')
}

/**
 * Gets registry credentials from a Docker credential helper.
 * Behaviour: docker/docker-credential-helpers client/client.go.
 * @param name the helper's name, such as `ecr-login` for the executable `docker-credential-ecr-login`.
 * @param server the registry as Docker's CLI names it, such as `localhost:5000`.
 * @returns undefined if the helper has no credentials for that registry.
 * @throws {Error} that names the helper and the reason why it failed.
 */
async function askCredentialHelper(
  env: Env,
  name: string,
  server: string,
): Promise<RegistryLogin | undefined> {
  const command = `docker-credential-${name}`
  const output = await withDeadline(env, timeoutMs, (signal) => run(command, server, signal))
  if (output === undefined) return undefined
  const response = responseShape.parse(output)
  if (response === undefined) throw new Error(`${command} answers with something else than credentials`)
  const { Username: username, Secret: secret } = response
  return username === '<token>' ? { identitytoken: secret } : { username, password: secret }
}

/** The helper's output, or undefined if it has no credentials. */
function run(command: string, input: string, signal: AbortSignal): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    // Helpers read their settings from the home directory, but a systemd service may have no `HOME`.
    const environment = { ...process.env, HOME: homedir() }
    const options = { signal, killSignal: 'SIGKILL', env: environment } as const
    const child = execFile(command, ['get'], options, (error, stdout) => {
      if (error === null) resolve(stdout)
      else if (stdout.includes('credentials not found')) resolve(undefined)
      else if (signal.aborted) reject(new Error(`${command} did not answer within ${timeoutMs / 1000} s`))
      else if (error.code === 'ENOENT') reject(new Error(`${command} is not in the PATH of skepd`))
      else reject(new Error(`${command} failed: ${parseErrorMessage(stdout) ?? `exit code ${error.code}`}`))
    })
    // Ignore EPIPE: if the helper exits without reading its input, the callback above reports why.
    child.stdin?.on('error', () => undefined)
    child.stdin?.end(input)
  })
}

/** Extracts a helper's error message. Never returns output that may be JSON, because it could contain credentials. */
function parseErrorMessage(output: string): string | undefined {
  const [line = ''] = output.trim().split('\n')
  return line === '' || output.includes('{') ? undefined : line.slice(0, maxReasonLength)
}
