import type { IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { connect, type ConnectionOptions } from 'node:tls'
import Type from 'typebox'
import Value from 'typebox/value'
import type { Env } from '../env/env.js'
import { readAtMost } from '../env/read-at-most.js'
import { SwarmError, errorText } from '../model/errors.js'
import { tryParseJson } from '../model/text/json.js'
import { extensionOids, parseCertificates } from './certificate.js'
import { createRootCsr } from './csr.js'
import { decodeBytes, children, isBoolean, decodeOid } from './der.js'
import { listDnsNames, organizationalUnit, type NodeIdentity } from './identity.js'
import type { Signer } from './issue.js'
import type { NodeCredentials } from './key-read-writer.js'
import { trustAnchors } from './tls.js'

/** Connection settings for the external certificate authorities that sign for one root. */
export interface ExternalCaOptions {
  /** The signing endpoints, tried in order. Example: `https://ca.example.com:8888/api/v1/cfssl/sign`. */
  readonly urls: readonly string[]
  /** The client certificate and key of this manager. */
  readonly credentials: NodeCredentials
  /** PEM bundles of the roots that verify the servers' certificates. */
  readonly roots: readonly string[]
}

/** The CFSSL profile for requesting a CA certificate. */
const crossSignProfile = 'CA'
const requestTimeoutMs = 5000
const maxResponseBytes = 256 * 1024

const ResponseSchema = Type.Object({
  success: Type.Boolean(),
  result: Type.Optional(Type.Unknown()),
  errors: Type.Optional(Type.Unknown()),
})
const ResultSchema = Type.Object({ certificate: Type.String() })
const ErrorsSchema = Type.Array(Type.Object({ code: Type.Integer(), message: Type.String() }))

/**
 * A client of CFSSL's signing API, over TLS with this manager's certificate.
 * Behaviour: moby/swarmkit ca/external.go.
 */
export class ExternalCa {
  readonly #env: Env
  readonly #options: ExternalCaOptions

  constructor(env: Env, options: ExternalCaOptions) {
    this.#env = env
    this.#options = options
  }

  /**
   * Sends a node's certificate request to the external CA.
   * @returns the chain in PEM, the node's certificate first.
   * @throws {SwarmError} Unavailable if no CA is reachable; Unknown if the CA refuses.
   */
  signNode(csrPem: string, identity: NodeIdentity): Promise<string> {
    const { nodeId, role, clusterId } = identity
    return this.#sign({
      hosts: listDnsNames(identity),
      certificate_request: csrPem,
      subject: { CN: nodeId, names: [{ OU: organizationalUnit(role), O: clusterId }] },
      profile: '',
    })
  }

  /**
   * Asks the external CA to sign another root, which turns that root into an intermediate CA.
   * @returns the certificate in PEM.
   * @throws {SwarmError} Unavailable if no CA is reachable; Unknown if the CA refuses.
   */
  crossSign({ certificate, key }: Signer): Promise<string> {
    const constraints = certificate.extensions.find(
      (extension) => decodeOid(children(extension)[0]) === extensionOids.basicConstraints,
    )
    const { commonName: CN = '', organization: O, organizationalUnit: OU } = certificate.subject
    const parts = constraints === undefined ? [] : children(constraints)
    return this.#sign({
      hosts: [],
      certificate_request: createRootCsr(certificate, key),
      subject: { CN, names: [{ O, OU }] },
      profile: crossSignProfile,
      // CFSSL ignores all extensions in a signing request except the names, so pass BasicConstraints separately.
      extensions: [
        {
          id: extensionOids.basicConstraints,
          critical: isBoolean(parts[1]),
          value: decodeBytes(parts.at(-1)).toString('hex'),
        },
      ],
    })
  }

  /** Whether a mutual TLS handshake succeeds with at least one of the CAs. */
  async isReachable(): Promise<boolean> {
    for (const [index, url] of this.#options.urls.entries()) {
      try {
        await this.#connect(url)
        return true
      } catch (error) {
        this.#env.log.warn({ url, err: error }, `external CA # ${index + 1} is unreachable or invalid`)
      }
    }
    return false
  }

  async #sign(body: object): Promise<string> {
    let last: unknown = new SwarmError('Unavailable', 'no external CA URLs')
    for (const url of this.#options.urls) {
      try {
        const pem = readResponse(await this.#post(url, JSON.stringify(body)))
        parseCertificates(pem)
        return pem.endsWith('\n') ? pem : `${pem}\n`
      } catch (error) {
        last = error
        this.#env.log.warn({ url, err: error }, 'an external CA did not sign the certificate')
      }
    }
    throw last
  }

  #tls(): ConnectionOptions {
    const { credentials, roots } = this.#options
    return {
      key: credentials.key.export({ type: 'pkcs8', format: 'pem' }).toString(),
      cert: credentials.certificatePem,
      ca: roots.map((root) => trustAnchors(root)),
      minVersion: 'TLSv1.2',
    }
  }

  #connect(url: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const { protocol, hostname, port } = new URL(url)
      if (protocol !== 'https:') throw new Error('invalid HTTP scheme')
      const host = hostname.replace(/^\[(.*)\]$/, '$1')
      const socket = connect({ ...this.#tls(), host, port: port === '' ? 443 : Number(port) })
      const cancelTimer = this.#env.after(requestTimeoutMs, () => socket.destroy(new Error('i/o timeout')))
      socket.once('secureConnect', () => {
        resolve()
        socket.destroy()
      })
      socket.once('error', reject)
      socket.once('close', cancelTimer)
    })
  }

  async #post(url: string, body: string): Promise<string> {
    const headers = { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) }
    const request = httpsRequest(url, { ...this.#tls(), method: 'POST', agent: false, headers })
    const cancelTimer = this.#env.after(requestTimeoutMs, () => request.destroy(new Error('i/o timeout')))
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request.on('response', resolve).on('error', reject).end(body)
      })
      const text = (await readAtMost(response, maxResponseBytes))?.toString()
      if (text === undefined) throw new Error('the answer is too long')
      if (response.statusCode === 200) return text
      throw new Error(`unexpected status code in CSR response: ${response.statusCode} - ${text}`)
    } catch (cause) {
      const text = `unable to perform certificate signing request: ${errorText(cause)}`
      throw new SwarmError('Unavailable', text, { cause })
    } finally {
      cancelTimer()
    }
  }
}

/** @throws {SwarmError} Unavailable if `text` is not a CFSSL response; Unknown if CFSSL refused. */
function readResponse(text: string): string {
  const response = tryParseJson(text)
  if (!Value.Check(ResponseSchema, response))
    throw new SwarmError('Unavailable', 'unable to parse JSON response')
  const { success, result, errors } = response
  if (!success || result === undefined || result === null) {
    const reasons = Value.Check(ErrorsSchema, errors) ? errors : []
    if (reasons.length === 0) throw new SwarmError('Unknown', 'certificate signing request failed')
    const list = reasons.map(({ code, message }) => `{code: ${code}, message: ${message}}`).join(', ')
    throw new SwarmError('Unknown', `response errors: [${list}]`)
  }
  if (!Value.Check(ResultSchema, result)) {
    throw new SwarmError('Unknown', 'invalid result certificate field type')
  }
  return result.certificate
}
