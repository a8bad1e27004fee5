import { createHash } from 'node:crypto'
import { accessSync, constants, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { dockerSocket, movedDockerSocket, systemSkepdSocket } from '../model/docker-socket.js'
import type { DaemonEndpoint } from './connection.js'
import { SshEndpoint, type KnownManager } from './ssh-endpoint.js'
import { pathWithSharedLogins, withoutBrackets } from './ssh.js'

type TlsFiles = DaemonEndpoint['tls']
type Environment = Readonly<Record<string, string | undefined>>

/**
 * Finds the daemon as the docker CLI does. It uses the first of: the flag, DOCKER_HOST, DOCKER_CONTEXT, and the context
 * from `docker context use`. The default is this machine's skepd, which may be serving dockerd's socket.
 * @throws {Error} for an unsupported URL, an unknown context, or unreadable TLS files.
 * Behaviour: docker/cli cli/command/cli.go, resolveContextName.
 */
export function findEndpoint(flag: string | undefined, environment: Environment): DaemonEndpoint {
  const given = flag ?? environment['DOCKER_HOST'] ?? ''
  if (given !== '') return endpointOf(given, tlsOfEnvironment(environment))
  const context = contextName(environment)
  if (context === 'default') return endpointOf(`unix://${usualSocket(environment)}`, undefined)
  return endpointOfContext(context, environment)
}

/** Like `findEndpoint`, but no other manager takes the daemon's place. Use it for a command that changes one host. */
export function findOwnEndpoint(flag: string | undefined, environment: Environment): DaemonEndpoint {
  const endpoint = findEndpoint(flag, environment)
  return endpoint instanceof SshEndpoint ? new SshEndpoint(endpoint.url) : endpoint
}

/** Returns the name of the context that `findEndpoint` uses, if any. */
export function chosenContext(flag: string | undefined, environment: Environment): string | undefined {
  if ((flag ?? environment['DOCKER_HOST'] ?? '') !== '') return undefined
  const name = contextName(environment)
  return name === 'default' ? undefined : name
}

/** Returns environment variables that point the docker CLI at the same daemon as `findEndpoint`. */
export function dockerEnvironment(flag: string | undefined, environment: Environment): Environment {
  const endpoint = findEndpoint(flag, environment)
  const direct = { ...environment, DOCKER_CONTEXT: undefined, DOCKER_HOST: endpoint.url }
  if (endpoint instanceof SshEndpoint) return { ...direct, PATH: pathWithSharedLogins(environment['PATH']) }
  return chosenContext(flag, environment) === undefined ? direct : environment
}

/**
 * Returns the Unix socket that the user has chosen with DOCKER_HOST or a context, if any.
 * @throws {Error} as `findEndpoint`.
 */
export function chosenSocket(environment: Environment): string | undefined {
  if (!environment['DOCKER_HOST'] && contextName(environment) === 'default') return undefined
  return /^unix:\/\/(.*)/.exec(findEndpoint(undefined, environment).url)?.[1]
}

/** All clients of a command share these, so that they agree on the manager. */
const sshEndpoints = new Map<string, SshEndpoint>()

function endpointOf(url: string, tls: TlsFiles, managers: readonly KnownManager[] = []): DaemonEndpoint {
  const { protocol, hostname, port } = parseUrl(url)
  if (protocol === 'unix:') {
    return { url, options: { socketPath: url.slice('unix://'.length) }, tls: undefined }
  }
  if (protocol === 'ssh:') {
    const key = JSON.stringify([url, managers])
    const endpoint = sshEndpoints.get(key) ?? new SshEndpoint(url, managers)
    sshEndpoints.set(key, endpoint)
    return endpoint
  }
  const host = withoutBrackets(hostname)
  return { url, options: { host, port: port === '' ? 2375 : Number(port) }, tls }
}

function parseUrl(url: string): URL {
  if (/^(unix|tcp|ssh):\/\//.test(url) && URL.canParse(url)) return new URL(url)
  throw new Error(`invalid host "${url}": must be unix:///path, tcp://address:port or ssh://user@host`)
}

function contextName(environment: Environment): string {
  const named = environment['DOCKER_CONTEXT'] ?? ''
  if (named !== '') return named
  const { currentContext = '' } = readConfig(environment)
  return currentContext === '' ? 'default' : currentContext
}

const configFile = (environment: Environment) => join(configFolder(environment), 'config.json')

interface CliConfig {
  readonly currentContext?: string
  /** Settings such as `httpProxy`, by the URL of a daemon or `default`. */
  readonly proxies?: Readonly<Record<string, Readonly<Record<string, unknown>> | null>> | null
}

function readConfig(environment: Environment): CliConfig {
  const path = configFile(environment)
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as object) : {}
}

/**
 * Returns the variables that `proxies` in the CLI's `config.json` gives to containers, such as `HTTP_PROXY` and
 * `http_proxy`. An entry for the daemon replaces the entry `default`.
 * Behaviour: docker/cli cli/config/configfile/file.go, ParseProxyConfig.
 */
export function proxyVariables(flag: string | undefined, environment: Environment): Record<string, string> {
  const { proxies } = readConfig(environment)
  const settings = proxies?.[findEndpoint(flag, environment).url] ?? proxies?.['default'] ?? {}
  return Object.fromEntries(
    Object.entries(settings).flatMap(([key, value]) => {
      const [, scheme] = /^(https?|ftp|no|all)proxy$/.exec(key.toLowerCase()) ?? []
      if (scheme === undefined || typeof value !== 'string' || value === '') return []
      return [`${scheme}_proxy`, `${scheme.toUpperCase()}_PROXY`].map((name) => [name, value])
    }),
  )
}

function contextFolder(part: 'meta' | 'tls', name: string, environment: Environment): string {
  return join(configFolder(environment), 'contexts', part, createHash('sha256').update(name).digest('hex'))
}

const contextFile = (name: string, environment: Environment) =>
  join(contextFolder('meta', name, environment), 'meta.json')

export function hasContext(name: string, environment: Environment): boolean {
  return existsSync(contextFile(name, environment))
}

/** Does what `docker context create` and `docker context use` do, also on a machine without the docker CLI. */
export function createContext(name: string, url: string, environment: Environment): void {
  const config = { ...readConfig(environment), currentContext: name }
  const metadata = { Name: name, Metadata: {}, Endpoints: { docker: { Host: url, SkipTLSVerify: false } } }
  mkdirSync(contextFolder('meta', name, environment), { recursive: true })
  writeFileSync(contextFile(name, environment), JSON.stringify(metadata))
  writeFileSync(configFile(environment), JSON.stringify(config, undefined, '\t'), { mode: 0o600 })
}

/** Source: docker/cli cli/context/store. The docker CLI accepts any member in `Metadata`. */
interface ContextFile {
  readonly Metadata?: { readonly skepManagers?: readonly KnownManager[] } | null
  readonly Endpoints?: { readonly docker?: { readonly Host?: string } }
}

export interface ContextHosts {
  readonly url: string
  /** Empty, or includes the node at `url`. */
  readonly managers: readonly KnownManager[]
}

function readContextFile(name: string, environment: Environment): ContextFile {
  if (!hasContext(name, environment))
    throw new Error(`context "${name}" does not exist: see 'docker context ls'`)
  return JSON.parse(readFileSync(contextFile(name, environment), 'utf8')) as ContextFile
}

/** @throws {Error} if the context does not exist, or has no host. */
export function readContextHosts(name: string, environment: Environment): ContextHosts {
  const { Endpoints, Metadata } = readContextFile(name, environment)
  const [url, managers] = [Endpoints?.docker?.Host ?? '', Metadata?.skepManagers ?? []]
  if (url === '') throw new Error(`context "${name}" has no host of a Docker engine`)
  // `docker context update` may have pointed the context at another swarm.
  return { url, managers: managers.some((manager) => manager.url === url) ? managers : [] }
}

export function writeContextHosts(
  name: string,
  { url, managers }: ContextHosts,
  environment: Environment,
): void {
  const old = readContextFile(name, environment)
  const Endpoints = { ...old.Endpoints, docker: { ...old.Endpoints?.docker, Host: url } }
  const Metadata = { ...old.Metadata, skepManagers: managers }
  writeFileSync(contextFile(name, environment), JSON.stringify({ ...old, Metadata, Endpoints }))
}

/** @throws {Error} as `findEndpoint`. */
export function endpointOfContext(name: string, environment: Environment): DaemonEndpoint {
  const { url, managers } = readContextHosts(name, environment)
  const tls = join(contextFolder('tls', name, environment), 'docker')
  return endpointOf(url, existsSync(tls) ? readTls(tls) : undefined, managers)
}

/** Folder of the Docker CLI's configuration. */
export function configFolder(environment: Environment): string {
  return environment['DOCKER_CONFIG'] ?? join(homedir(), '.docker')
}

/** Reads the TLS files in DOCKER_CERT_PATH if DOCKER_TLS_VERIFY is set, as the docker CLI does. */
function tlsOfEnvironment(environment: Environment): TlsFiles {
  if ((environment['DOCKER_TLS_VERIFY'] ?? '') === '') return undefined
  return readTls(environment['DOCKER_CERT_PATH'] ?? join(homedir(), '.docker'))
}

function readTls(folder: string): TlsFiles {
  const read = (name: string) => readFileSync(join(folder, name))
  return { ca: read('ca.pem'), cert: read('cert.pem'), key: read('key.pem') }
}

/**
 * Returns the default socket of the local skepd. Tries the current user's skepd first, then the system-wide one, which
 * may also be listening on Docker's socket path.
 */
export function usualSocket(
  environment: Environment,
  isRoot = process.getuid?.() === 0,
  exists: (path: string) => boolean = existsSync,
  mayUse: (path: string) => boolean = isWritable,
): string {
  const dataHome = environment['XDG_DATA_HOME'] ?? join(homedir(), '.local/share')
  const own = isRoot ? systemSkepdSocket : join(dataHome, 'skep/skepd.sock')
  // After `skep socket on`, skepd also listens on Docker's socket path. Prefer that path to the system-wide skepd
  // socket, because the user may be in the `docker` group but not in the `skep` group.
  const takenOver = exists(movedDockerSocket) && mayUse(dockerSocket) ? [dockerSocket] : []
  return [own, ...takenOver, systemSkepdSocket, dockerSocket].find(exists) ?? own
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK)
    return true
  } catch {
    return false
  }
}
