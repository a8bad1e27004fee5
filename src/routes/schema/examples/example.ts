/**
 * An example of one operation. `test/e2e/api/examples.test.ts` runs all examples in order, so an example may use objects
 * that earlier ones created (secret `db-password`, config `web-config`, network `backend`, service `web`, container
 * `toolbox`).
 */
export interface Example {
  /** The value for `{id}` in the path. Examples prefer names, because IDs are not known in advance. */
  readonly id?: string
  readonly query?: Readonly<Record<string, string | number | boolean | readonly [string]>>
  readonly headers?: Readonly<Record<string, string>>
  /** The request body, sent as JSON. */
  readonly body?: object
  /** The body of the successful response, if it is JSON. */
  readonly response?: unknown
  /**
   * Shell commands that look up parameter values not known in advance (such as an object's `version`), by parameter
   * name. The curl sample runs them first. The API documentation shows the fixed value from `id` or `query` instead.
   */
  readonly reads?: Readonly<Record<string, string>>
  /** A shell command that runs after `reads` and before the request, for example to create the file to upload. */
  readonly prepare?: string
  /** A file to send as the request body, instead of `body`. */
  readonly upload?: string
  /** The file that receives a binary response. `-` prints the response. */
  readonly output?: string
}

/** Examples keyed by `operationId`. */
export type Examples = Readonly<Record<string, Example>>

/** The daemon's address in the curl samples. `npm start` listens on the same address. */
export const exampleHost = 'http://127.0.0.1:2375'

/** Returns a shell command that prints an object's current version, for use in `Example.reads`. */
export const readVersionCommand = (path: string) =>
  `curl -s ${exampleHost}${path} | sed -E 's/.*"Version":\\{"Index":([0-9]+).*/\\1/'`

/** Returns a shell command that prints an object's ID (the first, for a list), for use in `Example.reads`. */
export const readIdCommand = (path: string, filters?: string) => {
  const search = filters === undefined ? '' : ` --get --data-urlencode 'filters=${filters}'`
  return `curl -s ${exampleHost}${path}${search} | cut -d '"' -f 4`
}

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
