import { Type, type Static } from 'typebox'

export const IssuedCertificateSchema = Type.Object({
  nodeId: Type.String(),
  certificatePem: Type.String(),
  rootPem: Type.String(),
  /**
   * The autolock unlock key in base64, and the version of the cluster object it came from. They are sent with the
   * certificate so that a manager never has to write its private key to disk unencrypted.
   */
  unlockKey: Type.Optional(Type.String()),
  unlockKeyVersion: Type.Optional(Type.Integer()),
  /** The managers to connect to. Without this list, every new node would open its first session with the leader. */
  managers: Type.Optional(
    Type.Array(Type.Object({ nodeId: Type.String(), addr: Type.String(), weight: Type.Number() })),
  ),
})
export type IssuedCertificate = Static<typeof IssuedCertificateSchema>
