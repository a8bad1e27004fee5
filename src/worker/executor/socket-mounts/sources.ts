import { join } from 'node:path'
import { unescape } from 'node:querystring'

// A container that mounts the engine's or skepd's API socket gets the socket of a relay, a proxy process that outlives
// skepd. This directory holds the relays' sockets. Each path encodes the path that the user mounted, so any node can
// recover it without extra state: DATA_ROOT/socket-mounts/%2Fvar%2Frun%2Fdocker.sock/api.sock.

export const mountsDirectory = 'socket-mounts'
/** Like `mountsDirectory`, for tasks with `skep.api=discover`. Its sockets offer only the service discovery API. */
export const discoveryDirectory = 'discovery-mounts'
export const relayDirectories: readonly string[] = [mountsDirectory, discoveryDirectory]
/** The file name of the socket that containers mount. A relay process listens on it, and proxies to skepd. */
export const relaySocket = 'api.sock'
/** The file name of the socket on which skepd accepts connections from the relays, in each of `relayDirectories`. */
export const upstreamSocket = 'skepd.sock'

/**
 * Returns the file name of a task's own discovery socket. It lies beside `relaySocket`, which no container mounts in
 * `discoveryDirectory`.
 */
export const taskSocket = (taskId: string): string => `${taskId}.${relaySocket}`

/** The inverse of `taskSocket`. Returns undefined for other names. */
export const taskOfSocket = (name: string): string | undefined => /^(\w+)\.api\.sock$/.exec(name)?.[1]

/** Returns the path of the relay socket that the engine mounts instead of `source`. */
export function relaySource(dataRoot: string, source: string, directory = mountsDirectory): string {
  return join(dataRoot, directory, encodeURIComponent(source), relaySocket)
}

/** Recovers the path that the user mounted from a `relaySource` path. Returns other paths unchanged. */
export function userSource(source: string): string {
  const [directory = '', name = '', file = ''] = source.split('/').slice(-3)
  const isRelay = relayDirectories.includes(directory) && file.endsWith(relaySocket)
  return isRelay ? unescape(name) : source
}

/** A container's `HostConfig`, or a container as inspect and list show it. */
export interface WithMounts {
  /** `SOURCE:TARGET[:OPTIONS]`, or only `TARGET` for an anonymous volume. */
  readonly Binds?: readonly string[] | null
  readonly Mounts?: readonly { readonly Type?: string; readonly Source?: string | null }[] | null
}

const bindSource = /^\/[^:]*(?=:)/

/** Returns the host paths that a container or `HostConfig` bind-mounts. */
export function listBindSources({ Binds, Mounts }: WithMounts): readonly string[] {
  const sources: string[] = []
  for (const bind of Binds ?? []) {
    const match = bindSource.exec(bind)
    if (match !== null) sources.push(match[0])
  }
  for (const { Type, Source } of Mounts ?? []) {
    if (Type === 'bind' && Source?.startsWith('/')) sources.push(Source)
  }
  return sources
}

/** Whether a container or `HostConfig` mounts a relay socket, which proxies to skepd's API. */
export const mountsRelay = (config: WithMounts): boolean =>
  listBindSources(config).some((source) => userSource(source) !== source)

/** Replaces the source of each bind mount. Targets and options are unchanged. */
export function mapBindSources<T extends WithMounts>(config: T, map: (source: string) => string): T {
  const { Binds, Mounts } = config
  return {
    ...config,
    ...(Binds && { Binds: Binds.map((bind) => bind.replace(bindSource, map)) }),
    ...(Mounts && {
      Mounts: Mounts.map((mount) =>
        mount.Type === 'bind' && mount.Source ? { ...mount, Source: map(mount.Source) } : mount,
      ),
    }),
  }
}
