import { computeThumbprint } from './acme.js'
import { backoffMs } from '../../../env/backoff.js'
import { requireCluster } from '../../../model/cluster/cluster-of.js'
import { readValidLabel } from '../../../model/labels/index.js'
import type {
  AcmeAccount,
  Cluster,
  HostCertificate,
  IssuedChain,
  OrderFailure,
} from '../../../model/objects.js'
import { printable } from '../../../model/text/printable.js'
import type { View } from '../../../store/schema.js'

/** Decides when to order, renew or remove a host name's ACME certificate. Times are Unix ms, as in certificates. */

/** The backoff after failures that do not count against the authority's rate limits, such as a wrong DNS record. */
const checkBackoff = { firstMs: 2000, maxMs: 60_000 }
/** Allows five refusals in the first hour, as Let's Encrypt does for failed validations of one name. */
const refusalBackoff = { firstMs: 2 * 60_000, maxMs: 6 * 3600_000 }
/** The longest period of a rate limit at Let's Encrypt. */
const maxRetryAfterMs = 7 * 24 * 3600_000
const maxFailureLength = 400

export interface AcmeSettings {
  readonly directory: string
  readonly email: string | undefined
  readonly checksNames: boolean
  /** The thumbprint of the account's key. Empty until the first order. */
  readonly account: string
}

export function getAcmeSettings({
  spec: { Labels },
  acmeKeyPem,
}: Pick<Cluster, 'spec' | 'acmeKeyPem'>): AcmeSettings {
  return {
    directory: readValidLabel(Labels, 'skep.http.acme'),
    email: readValidLabel(Labels, 'skep.http.email'),
    checksNames: readValidLabel(Labels, 'skep.http.check') === 'on',
    account: acmeKeyPem === undefined ? '' : computeThumbprint(acmeKeyPem),
  }
}

/** Whether a certificate or an order belongs to an ACME account key that `skep keys rotate` has replaced. */
export const isRetired = ({ account }: Pick<IssuedChain, 'account'>, settings: AcmeSettings): boolean =>
  account !== settings.account

type Progress = Pick<HostCertificate, 'issued' | 'failure' | 'former'>

/**
 * The next action on a certificate. `review` asks the authority whether it wants an earlier renewal, and forgets a
 * failed order. `withdraw` stops serving a retired certificate that has no replacement, so that it can be revoked.
 * `remove` deletes the record.
 */
interface Step {
  readonly kind: 'order' | 'review' | 'withdraw' | 'remove'
  readonly atMs: number
}

/**
 * @param isWanted whether a service needs the certificate. Unwanted ones are kept, because ordering one again counts
 * against the authority's rate limits.
 */
export function planNextStep(
  { issued, failure, former = [] }: Progress,
  isWanted: boolean,
  settings: AcmeSettings,
  nowMs: number,
): Step {
  const mustGo = issued !== undefined && isRetired(issued, settings)
  if (!isWanted) {
    const ends = [
      issued?.notAfterMs ?? 0,
      failure?.retryAtMs ?? 0,
      ...former.map((chain) => chain.notAfterMs),
    ]
    return mustGo ? { kind: 'withdraw', atMs: 0 } : { kind: 'remove', atMs: Math.max(...ends) }
  }
  const current = issued?.directory === settings.directory && !mustGo ? issued : undefined
  // The failed order is no longer needed, for example because the user has returned to the previous authority.
  if (current !== undefined && failure !== undefined && nowMs < current.renewAtMs)
    return { kind: 'review', atMs: 0 }
  if (current !== undefined && current.reviewAtMs < current.renewAtMs)
    return { kind: 'review', atMs: current.reviewAtMs }
  // A failure that is dated in the future comes from a wrong clock, so its time for a retry is wrong too.
  const retryAtMs =
    failure?.settings === JSON.stringify(settings) && failure.atMs <= nowMs ? failure.retryAtMs : 0
  return { kind: 'order', atMs: Math.max(current?.renewAtMs ?? 0, retryAtMs) }
}

/** Makes an error text safe for a terminal, because other servers choose parts of it. */
export const failureText = (text: string): string => printable(text.slice(0, maxFailureLength), ' ')

/** Counts a failed attempt, and chooses the time of the next one. Changed settings start the count again. */
export function recordFailure(
  last: OrderFailure | undefined,
  {
    cause,
    text,
    retryAfterMs = 0,
  }: Pick<OrderFailure, 'cause' | 'text'> & { readonly retryAfterMs?: number },
  settings: AcmeSettings,
  nowMs: number,
): OrderFailure {
  const same = last?.settings === JSON.stringify(settings) ? last : undefined
  const count = (same?.count ?? 0) + 1
  const refusals = (same?.refusals ?? 0) + (cause === 'refused' ? 1 : 0)
  // A single refusal may only mean that a skepd died during the challenge.
  const isRefusedAgain = cause === 'refused' && refusals > 1
  const delayMs = isRefusedAgain ? backoffMs(refusalBackoff, refusals) : backoffMs(checkBackoff, count)
  return {
    cause,
    text: failureText(text),
    settings: JSON.stringify(settings),
    count,
    refusals,
    sinceMs: Math.min(last?.sinceMs ?? nowMs, nowMs),
    atMs: nowMs,
    retryAtMs: nowMs + Math.max(delayMs, Math.min(retryAfterMs, maxRetryAfterMs)),
  }
}

/** Lists the accounts of replaced keys that are not closed yet. */
export function listRetiredAccounts({ acmeAccounts = [], acmeKeyPem }: Cluster): readonly AcmeAccount[] {
  return acmeAccounts.filter(({ keyPem }) => keyPem !== acmeKeyPem)
}

/** Lists the certificates of replaced keys that the proxies no longer get, and that are neither revoked nor expired. */
export function listRetiredChains(view: View, nowMs: number) {
  const settings = getAcmeSettings(requireCluster(view))
  return view.certificates
    .list()
    .flatMap(({ id: host, former = [] }) => former.map((chain) => ({ ...chain, host })))
    .filter((chain) => isRetired(chain, settings) && chain.notAfterMs > nowMs)
}
