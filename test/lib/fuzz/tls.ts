import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { connect as connectTls, type ConnectionOptions } from 'node:tls'
import { connectionPair } from '../../../src/env/connection-pair.js'
import type { HostPort } from '../../../src/node/cluster-port/addresses.js'
import { httpRequest, type HttpSample } from './http.js'
import { mutateBytes, pick } from './mutations.js'
import type { Dial, StreamProtocol } from './stream-attacks.js'

/** Connects with TLS, and trusts any server. */
export function dialTls(address: HostPort, options: ConnectionOptions = {}): Dial {
  return () => {
    const tcp = connect(address).setNoDelay()
    return { tcp, socket: connectTls({ ...options, socket: tcp, rejectUnauthorized: false }) }
  }
}

/** Rejects unless the request gets status 200. */
export async function respondsOverTls(address: HostPort, sample: HttpSample): Promise<void> {
  const { socket } = dialTls(address)()
  socket.write(httpRequest({ ...sample, headers: ['Connection: close'] }))
  assert.match(await text(socket), /^HTTP\/1\.1 200/)
}

/**
 * Returns a fuzzing protocol that mutates the start of a TLS handshake. The seed determines the mutations, but not the
 * key.
 */
export async function handshakeProtocol(): Promise<StreamProtocol> {
  const [near, far] = connectionPair()
  const client = connectTls({ socket: near })
  const [hello] = (await once(far, 'data')) as [Buffer]
  client.destroy()
  const plain = httpRequest({ line: 'GET /' })
  const emptyRecord = Buffer.from('1603010000', 'hex')
  return {
    grammar: (random) => pick(random, [hello, plain, mutateBytes(random, hello), mutateBytes(random, hello)]),
    endless: { handshakes: ['', hello], 'empty records': [hello, emptyRecord], 'plain HTTP': ['', plain] },
  }
}
