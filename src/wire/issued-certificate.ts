import { Type, type Static } from 'typebox'

/** The leader's response to a request for a certificate. */
export const IssuedCertificateSchema = Type.Object({
  nodeId: Type.String(),
  certificatePem: Type.String(),
  rootPem: Type.String(),
  /**
   * base64 of the key that locks managers' key files, and the version of the cluster that says so. Comes with
   * the certificate, so that a manager's key is never on disk in clear.
   */
  unlockKey: Type.Optional(Type.String()),
  unlockKeyVersion: Type.Optional(Type.Integer()),
  /** As sessions tell them: without them, all nodes that join would open their first session with the leader. */
  managers: Type.Optional(
    Type.Array(Type.Object({ nodeId: Type.String(), addr: Type.String(), weight: Type.Number() })),
  ),
})
export type IssuedCertificate = Static<typeof IssuedCertificateSchema>
