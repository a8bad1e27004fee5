import { X509Certificate } from 'node:crypto'
import type { SecureContextOptions } from 'node:tls'
import { memoize } from '../../../src/env/memoize.js'

/** The result of a TLS handshake, in the fields of a `TLSSocket`. */
export interface Handshake {
  /** The other end's certificates, leaf first. */
  readonly chain: readonly X509Certificate[]
  /** OpenSSL's code, or undefined if the chain is valid. */
  readonly error: string | undefined
}

const parseChain = memoize((pem: string) =>
  (pem.match(/-----BEGIN[^]+?-----END[^\n]+/g) ?? []).map((one) => new X509Certificate(one)),
)

const signatures = new WeakMap<X509Certificate, Map<X509Certificate, boolean>>()

function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  const known = signatures.get(certificate) ?? new Map<X509Certificate, boolean>()
  const isSigned =
    known.get(issuer) ?? (certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey))
  signatures.set(certificate, known.set(issuer, isSigned))
  return isSigned
}

/** Verifies the certificates of `peer` as OpenSSL would, with Node's X.509 code instead of Skep's. */
export function verifyPeer(
  own: SecureContextOptions & { readonly servername?: string | undefined },
  peer: SecureContextOptions,
  nowMs: number,
): Handshake {
  const chain = parseChain(String(peer.cert ?? ''))
  const roots = [own.ca ?? []].flat().flatMap((pem) => parseChain(String(pem)))
  const result = (error?: string) => ({ chain, error })
  const trustedAt = chain.findIndex((certificate) => roots.some((root) => isSignedBy(certificate, root)))
  const used = chain.slice(0, trustedAt + 1)
  const isLinked = used.every((issuer, at) => at === 0 || isSignedBy(used[at - 1] ?? issuer, issuer))
  if (trustedAt === -1 || !isLinked) return result('UNABLE_TO_GET_ISSUER_CERT_LOCALLY')
  if (used.some(({ validFrom }) => nowMs < Date.parse(validFrom))) return result('CERT_NOT_YET_VALID')
  if (used.some(({ validTo }) => nowMs > Date.parse(validTo))) return result('CERT_HAS_EXPIRED')
  const hasName = own.servername === undefined || chain[0]?.checkHost(own.servername) !== undefined
  return result(hasName ? undefined : 'ERR_TLS_CERT_ALTNAME_INVALID')
}
