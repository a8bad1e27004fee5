import { badRequest } from '../model/errors.js'
import { matchesHost, type ChainAndKey } from '../model/services/sites.js'
import { parseCertificates } from './certificate.js'
import { parsePrivateKey, privateKeyPem, publicKeyDer } from './keys.js'

/** A TLS certificate that Skep's HTTP proxy presents for a web site. It is unrelated to the swarm's own CA. */
export interface SiteCertificate extends ChainAndKey {
  /** The names for which a proxy may present it, in lower case. Traefik also counts the common name. */
  readonly names: readonly string[]
  readonly notBeforeMs: number
  readonly notAfterMs: number
}

/**
 * Reads a web server's certificate, its intermediates and its key from one PEM text. The result is encoded again, so it
 * has none of the text around the blocks.
 * @throws {SwarmError} InvalidArgument if a part is missing or malformed, or if the key is not the certificate's.
 */
export function parseSiteCertificate(pem: string): SiteCertificate {
  const chain = parseCertificates(pem)
  const [{ dnsNames, subject, notBeforeMs, notAfterMs, publicKey }] = chain
  // Start each block on a new line. If the user concatenated files that lack a final newline, two blocks share a line.
  const key = parsePrivateKey(pem.replaceAll('-----BEGIN ', '\n$&'))
  if (!publicKeyDer(key).equals(publicKeyDer(publicKey)))
    throw badRequest('the key does not belong to the first certificate')
  return {
    chainPem: chain.map((certificate) => certificate.pem).join(''),
    keyPem: privateKeyPem(key),
    names: [...new Set([...dnsNames, subject.commonName ?? []].flat().map((name) => name.toLowerCase()))],
    notBeforeMs,
    notAfterMs,
  }
}

export function coversHost({ names }: Pick<SiteCertificate, 'names'>, host: string): boolean {
  return names.some((name) => matchesHost(name, host))
}
