/**
 * The swarm's certificate authority: root and node certificates, join tokens, the key files on a node's disk, and the
 * TLS options for traffic between nodes.
 */

export { findIssuer, parseCertificate, parseCertificates, tlsInfo, type Certificate } from './certificate.js'
export { verifyChain } from './chain.js'
export { createCsr, parseCsr } from './csr.js'
export { ExternalCa } from './external-ca.js'
export { certificateIdentity, type NodeIdentity, type NodeRole } from './identity.js'
export { checkImportedRoot } from './imported-root.js'
export {
  createRootCa,
  createSigner,
  crossSign,
  defaultNodeExpiryMs,
  issueApiCertificate,
  issueNodeCertificate,
  type Signer,
} from './issue.js'
export { checkRootDigest, createJoinToken, joinTokenRole, parseJoinToken } from './join-token.js'
export { formatKeyFile, parseKeyFile, type DataKey } from './key-file.js'
export { KeyReadWriter, type LoadOutcome, type NodeCredentials } from './key-read-writer.js'
export { computeFingerprint, generateKey, parsePrivateKey, privateKeyPem, publicKeyDer } from './keys.js'
export { normalizePem } from './pem.js'
export { renewalDelayMs } from './renewal.js'
export {
  clientTlsOptions,
  joinTlsOptions,
  lenientTlsOptions,
  nodeTlsOptions,
  peerCertificate,
  peerIdentity,
  serverTlsOptions,
} from './tls.js'
export { createUnlockKey, formatUnlockKey, parseUnlockKey } from './unlock-key.js'
