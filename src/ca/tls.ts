import { constants } from 'node:crypto'
import type {
  ConnectionOptions,
  DetailedPeerCertificate,
  SecureContextOptions,
  TlsOptions,
  TLSSocket,
} from 'node:tls'
import { memoize } from '../env/memoize.js'
import { errorText, SwarmError } from '../model/errors.js'
import { isSelfSigned, parseCertificateDer, parseCertificates, type Certificate } from './certificate.js'
import { verifyChain } from './chain.js'
import { oid, sequence, toDer } from './der.js'
import { certificateIdentity, caName, managerOu, type NodeIdentity } from './identity.js'
import { clientAuth, serverAuth } from './issue.js'
import type { NodeCredentials } from './key-read-writer.js'
import { privateKeyPem } from './keys.js'
import { formatPem } from './pem.js'

/** Only suites with forward secrecy and authenticated encryption. */
const ciphers = [
  'TLS_AES_128_GCM_SHA256',
  'TLS_AES_256_GCM_SHA384',
  'TLS_CHACHA20_POLY1305_SHA256',
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
].join(':')

/** Prefers P-256, the curve of our certificates. Some OpenSSL builds prefer P-384, which doubles the handshake time. */
const curves = 'P-256:P-384'

/**
 * TLS options for the cluster port's listener. Client certificates are optional, because joining nodes have none.
 * `peerIdentity` reports whether a presented certificate is valid.
 */
export function serverTlsOptions(credentials: NodeCredentials): TlsOptions {
  return {
    ...common(credentials),
    requestCert: true,
    // Let the handshake succeed. `peerIdentity` checks the client later, and can tell a missing certificate from an
    // invalid one.
    rejectUnauthorized: false,
    // Disables session tickets: a resumed session would reuse the old certificate without verifying it again.
    secureOptions: constants.SSL_OP_NO_TICKET,
  }
}

/** TLS options for calls to a manager. They verify the server's role and cluster, but not its address. */
export function clientTlsOptions(credentials: NodeCredentials): ConnectionOptions {
  return { ...common(credentials), servername: managerOu, rejectUnauthorized: true }
}

/** TLS options for connections to one node of any role. The server must prove that it is the node `nodeId`. */
export function nodeTlsOptions(credentials: NodeCredentials, nodeId: string): ConnectionOptions {
  return { ...clientTlsOptions(credentials), servername: nodeId }
}

/** Lets the handshake accept expired certificates. The caller must verify the peer with `peerIdentity`. */
export function lenientTlsOptions(options: ConnectionOptions): ConnectionOptions {
  return { ...options, rejectUnauthorized: false }
}

/**
 * TLS options for a joining node, which has no certificate yet.
 * @param rootPem undefined while the node is still downloading the root certificate. The server is not verified then,
 * so the caller must check the download against the join token.
 */
export function joinTlsOptions(rootPem?: string): ConnectionOptions {
  return {
    ...(rootPem !== undefined && { ca: [trustAnchors(rootPem)] }),
    minVersion: 'TLSv1.2',
    ecdhCurve: curves,
    servername: caName,
    rejectUnauthorized: rootPem !== undefined,
  }
}

/** Returns the identity in the peer's certificate. See `peerCertificate` for the parameters and errors. */
export function peerIdentity(
  socket: TLSSocket,
  lenient?: Parameters<typeof peerCertificate>[1],
): NodeIdentity | undefined {
  const certificate = peerCertificate(socket, lenient)
  return certificate && certificateIdentity(certificate)
}

/**
 * Returns the peer's verified certificate, or undefined if the peer presented none.
 * @param lenient if given, an expired certificate is accepted as long as it is otherwise valid under `rootPem`.
 * @throws {SwarmError} Unauthenticated if the certificate is untrusted or has expired.
 */
export function peerCertificate(
  socket: TLSSocket,
  lenient?: { readonly rootPem: string; readonly nowMs: number },
): Certificate | undefined {
  const leaf = getPresentedLeaf(socket)
  if (leaf === undefined) return undefined
  if (!socket.authorized) {
    if (lenient === undefined || reason(socket) !== expiredReason) {
      throw new SwarmError('Unauthenticated', `the client's certificate is not valid: ${reason(socket)}`)
    }
    // OpenSSL reports only one error, so "expired" may hide other problems. Verify the chain again, allowing expiry.
    const roots = parseCertificates(lenient.rootPem)
    const [, ...intermediates] = listPresentedCertificates(socket)
    verifyChain(leaf, { roots, intermediates, nowMs: lenient.nowMs, allowExpiredLeaf: true })
  }
  return leaf
}

const expiredReason = 'CERT_HAS_EXPIRED'

/** Node.js sets `authorizationError` either to an Error or to just the error code. */
function reason(socket: TLSSocket): string {
  const error: unknown = socket.authorizationError
  return errorText(error)
}

/** Caches the parsed peer certificate, because it is requested several times per connection. */
const getPresentedLeaf = memoize((socket: TLSSocket): Certificate | undefined => {
  const shown = socket.getPeerX509Certificate()
  return shown && parseCertificateDer(shown.raw)
})

/**
 * Returns the peer's certificate chain, leaf first. Node.js appends the root if it knows it, and lists that root as its
 * own issuer, so the loop stops at the first repeat.
 */
function listPresentedCertificates(socket: TLSSocket): readonly Certificate[] {
  const found: Certificate[] = []
  let shown: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true)
  while (shown?.raw !== undefined && !found.some(({ der }) => shown?.raw?.equals(der))) {
    found.push(parseCertificateDer(shown.raw))
    shown = shown.issuerCertificate
  }
  return found
}

function common(credentials: NodeCredentials): SecureContextOptions {
  return {
    key: keyPem(credentials.key),
    cert: credentials.certificatePem,
    ca: [trustAnchors(credentials.rootPem)],
    minVersion: 'TLSv1.2',
    ciphers,
    ecdhCurve: curves,
  }
}

/** Exports a key as PEM, with a cache, because managers often call each other with the same key. */
const keyPem = memoize(privateKeyPem)

/** The DER suffix that marks a certificate as trusted for TLS servers and clients, as in `openssl x509 -addtrust`. */
const trustSettings = toDer(sequence(sequence(oid(serverAuth), oid(clientAuth))))

/**
 * Converts root certificates to a PEM bundle for the TLS `ca` option. A swarm's root may be an intermediate CA whose
 * issuer the nodes must not trust. OpenSSL accepts such a certificate as a trust anchor only if it has trust settings,
 * so this adds them. Node's `allowPartialTrustChain` does not help, because servers ignore it.
 * @throws {SwarmError} InvalidArgument if the bundle is malformed.
 */
export const trustAnchors = memoize((rootPem: string): string =>
  parseCertificates(rootPem)
    .map((root) =>
      isSelfSigned(root)
        ? root.pem
        : formatPem('TRUSTED CERTIFICATE', Buffer.concat([root.der, trustSettings])),
    )
    .join(''),
)
