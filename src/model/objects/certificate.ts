import type { ChainAndKey, orderFailures } from '../services/sites.js'
import type { Meta } from './meta.js'

/**
 * The TLS certificate for a host name in a service's label `skep.http`. The leader orders it from an ACME certificate
 * authority, such as Let's Encrypt. The ID is that name.
 */
export interface HostCertificate extends Meta {
  readonly issued?: IssuedChain & {
    readonly notBeforeMs: number
    readonly renewAtMs: number
    /** When to ask the authority again whether it wants an earlier renewal. */
    readonly reviewAtMs: number
  }
  /** The order in progress, with the key of its certificate. */
  readonly order?: Pick<IssuedChain, 'directory' | 'account' | 'keyPem'> & { readonly url: string }
  readonly failure?: OrderFailure
  /** The certificates that `issued` has replaced. They stay valid, so a rotation of the keys must revoke them too. */
  readonly former?: readonly (IssuedChain & { readonly failure?: RetirementFailure })[]
}

export interface IssuedChain extends ChainAndKey {
  /** The URL of the ACME directory that has issued it. */
  readonly directory: string
  /**
   * The thumbprint of the account key (`Cluster.acmeKeyPem`) at the time of the order. If that key is rotated, the
   * certificate is replaced too.
   */
  readonly account?: string
  readonly notAfterMs: number
}

/** The failed attempts to get a certificate since the last success. */
export interface OrderFailure {
  readonly cause: (typeof orderFailures)[number]
  /** Why the last attempt failed. */
  readonly text: string
  /** The swarm's ACME settings at that time, as JSON. The counts start again when they change. */
  readonly settings: string
  readonly count: number
  readonly refusals: number
  /** The times of the first, the last and the next attempt, by the leader's wall clock. */
  readonly sinceMs: number
  readonly atMs: number
  readonly retryAtMs: number
}

export interface AcmeAccount {
  readonly directory: string
  readonly keyPem: string
  /** Absent if the swarm has never used this account. Someone who stole the key may still have registered it. */
  readonly url?: string
  readonly failure?: RetirementFailure
}

/** Why an authority has not closed an account, or not revoked a certificate. */
export interface RetirementFailure {
  readonly text: string
  /** The time of the first failure. */
  readonly sinceMs: number
  /** True if the authority has refused, so that the leader does not try again. */
  readonly isFinal: boolean
}
