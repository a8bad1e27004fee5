import { abortable } from '../../../env/abortable.js'
import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { defaultLogLimitBytes } from '../../../model/nodes/disk.js'
import { tolerating } from '../../../client/client.js'
import type { ContainerInspect } from '../../../client/responses.js'
import type { ContainerCreateBody, HostConfig } from '../../engine/types.js'
import type { EngineApi } from '../../engine/api.js'
import type { ContainerEvents } from './container-events.js'

type LogConfig = NonNullable<HostConfig['LogConfig']>
/** The log settings that the engine gives to a container without any. */
export type LogDefaults = NonNullable<NonNullable<ContainerInspect['HostConfig']>['LogConfig']>

const logFiles = 5
/** The time limit for creating the probe container, which may have to unpack its image. */
const probeTimeoutMs = 5 * 60_000
/** The drivers that write files without a limit. `k8s-file` is Podman's. */
const unlimitedDrivers = ['json-file', 'k8s-file']

/**
 * Adds a size limit to a container's log settings, unless those settings or the engine's defaults already have one.
 * @param rotates false for Podman, which keeps only one file.
 */
export function withLogLimit(
  own: LogConfig | undefined,
  defaults: LogDefaults,
  { limitBytes, rotates }: { readonly limitBytes: number; readonly rotates: boolean },
): LogConfig | undefined {
  const Type = own?.Type || (defaults.Type ?? '')
  if (!unlimitedDrivers.includes(Type)) return own
  const inherited = unlimitedDrivers.includes(defaults.Type ?? '') ? defaults : {}
  const options = { ...inherited.Config, ...own?.Config }
  // Podman reports its limit as `Size`, such as `10MB`.
  const hasLimit = options['max-size'] !== undefined || /^[1-9]/.test(inherited.Size ?? '')
  if (hasLimit) return own
  const files = rotates ? Number(options['max-file']) || logFiles : 1
  const limit = {
    'max-size': String(Math.floor(limitBytes / files)),
    ...(rotates && { 'max-file': String(files) }),
  }
  return { Type, Config: { ...own?.Config, ...limit } }
}

/**
 * Gives task containers a log size limit, so that their logs cannot fill the disk. A limit that the user has configured
 * in the engine takes precedence. The API shows the engine's default log options only on a container, so this class
 * briefly creates one, called the probe.
 */
export class LogLimits {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #events: Pick<ContainerEvents, 'breaks'>
  readonly #probeName: string
  readonly #probes = new SerialQueue()
  #known: { readonly breaks: number; readonly defaults: LogDefaults } | undefined

  /** @param probeName a container name that no other daemon on this engine uses. */
  constructor(env: Env, api: EngineApi, events: Pick<ContainerEvents, 'breaks'>, probeName: string) {
    this.#env = env
    this.#api = api
    this.#events = events
    this.#probeName = probeName
  }

  /** @param limitBytes the size of all log files together. 0 means no limit. */
  async apply(
    body: ContainerCreateBody,
    signal: AbortSignal,
    limitBytes = defaultLogLimitBytes,
  ): Promise<ContainerCreateBody> {
    const own = body.HostConfig?.LogConfig
    const hasLimit = own?.Config?.['max-size'] !== undefined
    const driver = own?.Type ?? ''
    const hasOtherDriver = driver !== '' && !unlimitedDrivers.includes(driver)
    if (limitBytes === 0 || hasLimit || hasOtherDriver) return body
    const defaults = await abortable(
      signal,
      this.#probes.run(() => this.#getDefaults(body.Image)),
    )
    const LogConfig = withLogLimit(own, defaults, { limitBytes, rotates: this.#api.engine.kind !== 'podman' })
    return LogConfig === undefined ? body : { ...body, HostConfig: { ...body.HostConfig, LogConfig } }
  }

  /** Removes the probe container, which is left behind if skepd exits during a probe. */
  async removeProbe(): Promise<void> {
    await tolerating([404], this.#api.removeContainer(this.#probeName))
  }

  async #getDefaults(image: string): Promise<LogDefaults> {
    // The defaults change only when the engine restarts, which breaks its stream of events.
    const { breaks } = this.#events
    if (this.#known?.breaks !== breaks) {
      const defaults = await withDeadline(this.#env, probeTimeoutMs, (signal) => this.#probe(image, signal))
      this.#known = { breaks, defaults }
    }
    return this.#known.defaults
  }

  /** Reads the default log settings from a container that never starts. Its fixed name lets a retry remove a leftover. */
  async #probe(Image: string, signal: AbortSignal): Promise<LogDefaults> {
    await this.removeProbe()
    try {
      const body = { Image, Cmd: ['true'], HostConfig: { NetworkMode: 'none' } }
      const id = await this.#api.createContainer(this.#probeName, body, signal)
      return (await this.#api.inspectContainer(id, signal)).HostConfig?.LogConfig ?? {}
    } finally {
      await this.removeProbe()
    }
  }
}
