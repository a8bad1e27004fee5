import { memoize } from '../env/memoize.js'
import { isSelfSigned, parseCertificates } from './certificate.js'
import { purposeOids } from './chain.js'
import { oid, sequence, toDer } from './der.js'
import { formatPem } from './pem.js'

/** OpenSSL's trust settings, as `openssl x509 -addtrust` appends them to a certificate. */
const trustSettings = toDer(sequence(sequence(oid(purposeOids.server), oid(purposeOids.client))))

/**
 * A PEM bundle of roots, for the option `ca` of TLS. The root of a swarm may be an intermediate CA, whose issuer the
 * nodes must not trust. OpenSSL ends a chain at such a certificate only if it has trust settings. Node's
 * `allowPartialTrustChain` is no alternative, because servers ignore it.
 * @throws {SwarmError} InvalidArgument if the bundle is malformed.
 */
export const trustAnchors = memoize((rootPem): string =>
  parseCertificates(rootPem)
    .map((root) =>
      isSelfSigned(root)
        ? root.pem
        : formatPem('TRUSTED CERTIFICATE', Buffer.concat([root.der, trustSettings])),
    )
    .join(''),
)
