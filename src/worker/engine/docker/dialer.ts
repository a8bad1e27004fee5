import { Agent, type ClientRequestArgs } from 'node:http'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { errorText, SwarmError } from '../../../model/errors.js'

/** The way to an engine. Each request has a connection of its own: the engine may restart at any time. */
export interface EngineDialer {
  /** Both directions end by themselves. @throws {Error} whatever is in the way. */
  connect(): Promise<Duplex>
  /** Error for clients if `connect` fails, or if the connection ends before any answer. */
  unreachable(error: unknown): SwarmError
}

export function unixDialer(socketPath: string): EngineDialer {
  return {
    connect: () =>
      new Promise((resolve, reject) => {
        const socket = connect({ path: socketPath, allowHalfOpen: true })
        socket.once('error', reject)
        socket.once('connect', () => {
          socket.off('error', reject)
          resolve(socket)
        })
      }),
    unreachable: (error) =>
      error instanceof SwarmError
        ? error
        : new SwarmError(
            'Unavailable',
            `the container engine at unix://${socketPath} cannot be reached: ${errorText(error)}`,
            { cause: error },
          ),
  }
}

/** For one request of Node's HTTP client; closes the connection behind it. */
export class DialerAgent extends Agent {
  readonly #dialer: EngineDialer

  constructor(dialer: EngineDialer) {
    super({ keepAlive: false })
    this.#dialer = dialer
  }

  override createConnection(
    _options: ClientRequestArgs,
    callback?: (error: Error | null, stream: Duplex) => void,
  ): undefined {
    this.#dialer.connect().then(
      (stream) => callback?.(null, stream),
      // Node ignores the stream where there is an error.
      (error: unknown) => (callback as ((error: unknown) => void) | undefined)?.(error),
    )
  }
}
