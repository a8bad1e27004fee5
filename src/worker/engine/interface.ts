import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import type { ApiTransport, EngineResponse } from '../../client/transport.js'

/**
 * This host's container engine, as a server of Docker's HTTP API: a real one behind a socket (`docker/`: Docker or
 * Podman), or the built-in simulated one (`sim/`). It handles every request that Skep does not handle itself.
 */
export interface HostEngine extends ApiTransport {
  readonly kind: 'docker' | 'podman' | 'simulated'
  /** A description for logs and errors, such as `Docker 20.10.24 at unix:///var/run/docker.sock`. */
  readonly description: string
  /** The newest and the oldest API version that the engine supports, such as `1.41`. */
  readonly apiVersion: string
  readonly minApiVersion: string
  /** Default builder of `docker build`: `2` = BuildKit. */
  readonly builderVersion: string
  /** Absent for the simulated engine. */
  readonly socketPath?: string
  /** The host user and group that a container's root maps to. Absent for the simulated engine. */
  readonly containerRoot?: HostIds
  /** The `GET /info` response saved by skepd's previous run. It is set at startup until the engine sends a new one. */
  readonly resumedInfo?: EngineResponse | undefined
  /**
   * `GET path` with a deadline. Returns the previous response if the engine is too slow.
   * @throws {SwarmError} Unavailable if the engine cannot be reached; DeadlineExceeded if there is no previous
   * response.
   */
  ask(path: string): Promise<LatestResponse>
  /**
   * Proxies a client's request to the engine, including streams and early disconnects. `path` includes the query but no
   * version prefix. `apiVersion` is clamped to the versions that the engine supports.
   */
  passThrough(request: IncomingMessage, response: ServerResponse, path: string, apiVersion: string): void
  /** Proxies a request with `Connection: Upgrade`, and then pipes raw bytes, with support for half-close. */
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer, path: string, apiVersion: string): void
  close(): Promise<void>
}

/** The host UID and GID that root in a container maps to. Both are 0 unless dockerd runs with `--userns-remap`. */
export interface HostIds {
  readonly uid: number
  readonly gid: number
}

export interface LatestResponse extends EngineResponse {
  /** True if the engine was too slow, and this is a cached response. */
  readonly isOld: boolean
}
