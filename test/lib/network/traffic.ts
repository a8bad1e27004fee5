import { fileURLToPath } from 'node:url'
import { CallProcess } from '../hosts/call-process.js'
import type { SkepdOptions } from '../cluster/skepd.js'
import type { TrafficCalls } from './traffic-process.js'

export type Protocol = 'tcp' | 'udp'

/** An address (its family decides the IP version) and a port. */
export interface Target {
  readonly address: string
  readonly port: number
  readonly protocol: Protocol
  readonly timeoutMs: number
}

export interface LoadOptions {
  /** The interval between requests. Default: 5. */
  readonly everyMs?: number
  /** The timeout of each request. Default: 1000. */
  readonly timeoutMs?: number
}

export interface Failure {
  /** The time of the failure, since the load began. */
  readonly atMs: number
  readonly reason: string
}

export interface LoadReport {
  /** The number of connections or datagrams that were attempted. */
  readonly asked: number
  /** The number of SYN retransmissions in the client's network namespace during the load. */
  readonly resent: number
  /** The failed requests, in the order in which they were sent. */
  readonly failures: readonly Failure[]
}

const program = fileURLToPath(new URL('traffic-process.js', import.meta.url))

/**
 * A client in a network namespace, for servers that respond with one line, such as `whoami`. It can also act as such a
 * server.
 */
export class TrafficClient extends CallProcess<TrafficCalls> {
  #lastLoad = 0

  /**
   * @param wrap runs a command in the namespace.
   * @param name the name that it responds with when it acts as a server.
   */
  constructor(wrap: NonNullable<SkepdOptions['wrap']>, name = '') {
    super(wrap, program, name)
  }

  /**
   * Opens one connection, or sends one datagram.
   * @returns the line that came back, or undefined after an error or `timeoutMs`.
   */
  ask(
    address: string,
    port: number,
    protocol: Protocol = 'tcp',
    timeoutMs = 1000,
  ): Promise<string | undefined> {
    return this.call('ask', { address, port, protocol, timeoutMs }).catch(() => undefined)
  }

  /** Whether the address refuses connections or datagrams at once, instead of dropping them silently. */
  isRefused(address: string, port: number, protocol: Protocol = 'tcp'): Promise<boolean> {
    return this.call('ask', { address, port, protocol, timeoutMs: 5000 }).then(
      () => false,
      (error: unknown) => String(error).includes('ECONNREFUSED'),
    )
  }

  /**
   * Starts sending a request every `everyMs`, without waiting for responses. Returns a function that stops it and
   * returns a report.
   */
  load(
    address: string,
    port: number,
    protocol: Protocol = 'tcp',
    { everyMs = 5, timeoutMs = 1000 }: LoadOptions = {},
  ): () => Promise<LoadReport> {
    const id = ++this.#lastLoad
    const report = this.call('load', id, { address, port, protocol, timeoutMs }, everyMs)
    // The namespaces may end before the load does. Only a caller that waits for the report should see that error.
    report.catch(() => undefined)
    return async () => {
      await this.call('endLoad', id)
      return report
    }
  }

  stop(): Promise<void> {
    return this.kill()
  }
}
