import { memoize } from '../env/memoize.js'
import { isSelfSigned, parseCertificates } from './certificate.js'
import { purposeOids } from './chain.js'
import { oid, sequence, toDer } from './der.js'
import { formatPem } from './pem.js'

/** The DER suffix that marks a certificate as trusted for TLS servers and clients, as in `openssl x509 -addtrust`. */
const trustSettings = toDer(sequence(sequence(oid(purposeOids.server), oid(purposeOids.client))))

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
