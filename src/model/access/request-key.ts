/** Identifies a request that has the header `Idempotency-Key`. Both members are SHA-256 hashes in hex. */
export interface RequestKey {
  /** Covers the caller and the header. It becomes the ID of the write's audit record. */
  readonly id: string
  /** Also covers the route, its parameters and the body. */
  readonly digest: string
}
