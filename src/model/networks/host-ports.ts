import type { PortConfig } from '../spec/index.js'

/** A port that a service wants to publish. */
export interface WantedPort {
  readonly protocol: string
  readonly port: number
  /** The host's addresses, subnets and interfaces on which to publish the port. Empty means all. */
  readonly at: readonly string[]
}

/** A port on which something listens in a host's own network. */
export interface TakenPort extends Omit<WantedPort, 'at'> {
  /** `0.0.0.0` and `::` stand for all addresses of one family, and `*` for both. */
  readonly address: string
  /** Empty if the kernel itself owns the socket. */
  readonly processName: string
  /** True if the process runs in a container, or holds the port for one. */
  readonly isContainer: boolean
}

/** Formats a port as `80/tcp`. */
export const formatPort = ({ port, protocol }: Omit<WantedPort, 'at'>): string => `${port}/${protocol}`

export const formatPublishedPort = ({ PublishedPort: port = 0, Protocol }: PortConfig): string =>
  formatPort({ port, protocol: Protocol || 'tcp' })

/**
 * If a process on the host was using a published port first, Skep waits this long after the port becomes free before it
 * takes the port. The process may only be restarting.
 */
export const portKeptMinutes = 5
