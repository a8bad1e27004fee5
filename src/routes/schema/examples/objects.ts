/** Object IDs shared by the example responses. They were copied from a real cluster. */

export const ids = {
  swarm: 'u2q9s3hof154wdbu28p3uwgxf',
  node: 'kfilofok43d2z6x2b5hh7yeff',
  secret: 'z3vd51kwka5j6v2m571dtn50m',
  config: 'cdj78k79r2yt7og5c8mii5o33',
  network: 'eayiysomk9uxnm6to3ktxm67o',
  ingress: 'o27decq2ilnf4fejw6t7xvi02',
  service: 'ilx5ulzx218ei80yb6vo7exx7',
  task: 'r1pvusemvnc6xx3k0hykrliyc',
} as const

export const at = (time: string) => `2026-01-15T${time}Z`

/** The fields that every swarm object begins with. */
export const head = (id: string, index: number, created: string, updated = created) => ({
  ID: id,
  Version: { Index: index },
  CreatedAt: at(created),
  UpdatedAt: at(updated),
})

export const tlsInfo = {
  TrustRoot:
    '-----BEGIN CERTIFICATE-----\nMIIBajCCARCgAwIBAgIURqH9N3TUgB1AZeIxsCe1koeCbEMwCgYIKoZIzj0EAwIw\n-----END CERTIFICATE-----\n',
  CertIssuerSubject: 'MBMxETAPBgNVBAMTCHN3YXJtLWNh',
  CertIssuerPublicKey:
    'MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE9T3DYGP7G6RRjj9nM34K7pnEcm32G7m0WeFoSEPlL7imnNE61CnE/4XcZi25DJqzuIyZQBCRrM7FT1lNQ6q/pg==',
}
