import { backoffMs } from '../../env/backoff.js'
import { readValidLabel } from '../../model/labels/index.js'
import type { Cluster, HostCertificate, OrderFailure } from '../../model/objects.js'

/** Decides when a host name's certificate needs work. Times are Unix ms, as those in certificates. */

/** For failures that cost nothing, such as a wrong DNS record. */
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
}

export function acmeSettingsOf({ spec: { Labels } }: Pick<Cluster, 'spec'>): AcmeSettings {
  return {
    directory: readValidLabel(Labels, 'skep.http.acme'),
    email: readValidLabel(Labels, 'skep.http.email'),
    checksNames: readValidLabel(Labels, 'skep.http.check') === 'on',
  }
}

type Progress = Pick<HostCertificate, 'issued' | 'failure'>

/** `review` asks the authority whether it wants an earlier renewal, and forgets a failed order. */
interface Step {
  readonly kind: 'order' | 'review' | 'remove'
  readonly atMs: number
}

/** @param isWanted whether a service needs the certificate. Others are kept, because ordering again counts against limits. */
export function nextStep(
  { issued, failure }: Progress,
  isWanted: boolean,
  settings: AcmeSettings,
  nowMs: number,
): Step {
  if (!isWanted) return { kind: 'remove', atMs: Math.max(issued?.notAfterMs ?? 0, failure?.retryAtMs ?? 0) }
  const current = issued?.directory === settings.directory ? issued : undefined
  // The failed order is no longer needed, for example because the user has returned to the previous authority.
  if (current !== undefined && failure !== undefined && nowMs < current.renewAtMs)
    return { kind: 'review', atMs: 0 }
  if (current !== undefined && current.reviewAtMs < current.renewAtMs)
    return { kind: 'review', atMs: current.reviewAtMs }
  // A failure in the future comes from a clock that was wrong, and so does its time for a retry.
  const retryAtMs =
    failure?.settings === JSON.stringify(settings) && failure.atMs <= nowMs ? failure.retryAtMs : 0
  return { kind: 'order', atMs: Math.max(current?.renewAtMs ?? 0, retryAtMs) }
}

/** Counts a failed attempt, and chooses the time of the next one. Changed settings start the count again. */
export function afterFailure(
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
  const delayMs = cause === 'refused' ? backoffMs(refusalBackoff, refusals) : backoffMs(checkBackoff, count)
  return {
    cause,
    // Other servers choose parts of the text, and users read it in a terminal.
    text: text.slice(0, maxFailureLength).replace(/\p{C}/gu, ' '),
    settings: JSON.stringify(settings),
    count,
    refusals,
    sinceMs: Math.min(last?.sinceMs ?? nowMs, nowMs),
    atMs: nowMs,
    retryAtMs: nowMs + Math.max(delayMs, Math.min(retryAfterMs, maxRetryAfterMs)),
  }
}
