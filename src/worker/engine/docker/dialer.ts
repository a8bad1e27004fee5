import { Agent, type ClientRequestArgs } from 'node:http'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { errorText, SwarmError } from '../../../model/errors.js'

/** Opens connections to an engine. Each request has its own connection, because the engine may restart at any time. */
export interface EngineDialer {
  /** Opens a connection that supports half-close. @throws {Error} if the connection fails. */
  connect(): Promise<Duplex>
  /** Builds the error to report to API clients when `connect` fails or the connection closes without a response. */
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

/** An HTTP agent that connects through a dialer, and closes the connection after one request. */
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
      // Node.js ignores the stream argument if there is an error.
      (error: unknown) => (callback as ((error: unknown) => void) | undefined)?.(error),
    )
  }
}
