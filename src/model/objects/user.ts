import type { UserRole } from '../access/access.js'
import type { RequestKey } from '../access/request-key.js'
import type { Meta } from './meta.js'

/**
 * A person or client that may use the API through the managers' TLS port for users (`skep.access.listen`). The ID is
 * its name.
 */
export interface User extends Meta {
  readonly role: UserRole
  /** Empty for an administrator, and for a viewer of all stacks. */
  readonly stacks: readonly string[]
  readonly expiresAtMs: number
  /** The SHA-256 of the user's public key, in hex. With `usesPasskey`, a random number that no key has. */
  readonly fingerprint: string
  /** Set if the user has a `Login` instead of a certificate. Since cluster version 3. */
  readonly usesPasskey?: true
  /** Set for a deployer without `stacks`, who has only the previews of a stack. Since cluster version 4. */
  readonly previews?: PreviewRights
}

/** Lets a user make sealed copies of a stack, with names such as `shop-pr-7`. It gives no access to that stack. */
export interface PreviewRights {
  readonly original: string
  /** Whether the copies may have the original's data. The user can then read its stored variables. */
  readonly withData: boolean
}

/**
 * How one user signs in to the dashboard at `skep.ui.host`. The ID is the user's `fingerprint`. It holds no secret:
 * each `hash` is the SHA-256 of one, in hex.
 */
export interface Login extends Meta {
  readonly user: string
  /** The link that registers the passkey. Absent once it is used. */
  readonly link?: { readonly hash: string; readonly expiresAtMs: number }
  readonly passkey?: Passkey
  /** The browsers that are signed in, oldest first. */
  readonly sessions: readonly { readonly hash: string; readonly expiresAtMs: number }[]
  /** The challenges that the passkey has answered, until they expire. Nobody may send such an answer again. */
  readonly answered: readonly { readonly challenge: string; readonly expiresAtMs: number }[]
}

/** A WebAuthn credential. `id` and the COSE form of `publicKey` are in base64url. */
export interface Passkey {
  readonly id: string
  readonly publicKey: string
  /** The number of its signatures. Many authenticators always report 0. */
  readonly counter: number
}

/**
 * The grants that let a stack's deployers (users with the role `deploy`) use more than the stack's own objects. The ID
 * is the stack's name.
 */
export interface StackAccess extends Meta {
  /** From `skep user grant`, such as `port=443`. */
  readonly grants: readonly string[]
  /** The digests of the images that were uploaded for the stack, oldest first. */
  readonly images: readonly string[]
}

/** An entry of the audit log. It never contains the body of a request. */
export interface AuditRecord extends Meta {
  /** The log that this record belongs to. Each log keeps a limited number of records. */
  readonly log: string
  readonly user: string
  readonly from: string
  /** Such as `update service shop_web`. */
  readonly action: string
  readonly stack?: string
  /** Set if the record belongs in the log of every stack, like that of a backup of everything. */
  readonly concernsAllStacks?: true
  readonly result: 'ok' | 'failed' | 'refused'
  /** Why the request has failed or was refused. */
  readonly reason?: string
  /** The number of refusals that share this record. `updatedAtMs` and `from` are those of the last. */
  readonly count: number
  /** Set for a stop, start or restart that has changed something. Without `serviceName`, it is one of `stack`. */
  readonly operation?: { readonly action: 'stop' | 'start' | 'restart'; readonly serviceName?: string }
  /** Identifies the request, so that a retry is not applied twice, and finds the deployment that it started. */
  readonly request?: RequestKey & { readonly deploymentId?: string }
}
