// Delivers a notification to one channel. No error contains more of the channel's URL than its scheme and host.

import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import type { Web, WebRequest } from '../../../env/web.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import {
  parseDestination,
  publicOrigin,
  type NotifyDestination,
  type Mailbox,
} from '../../../model/labels/notify.js'
import type { Cluster } from '../../../model/objects.js'
import { cutText } from '../../../wire/index.js'
import { formatSubject, formatText, textStyles, toOneLine, type Notification } from './message.js'
import { buildRequest, listSecrets, readRefusal } from './services.js'

/**
 * A problem is announced after it has lasted this long. Its end is announced after the same delay, to avoid flapping.
 */
export const announceAfterMs = 60_000
/** A problem that nobody has acknowledged is posted again after this time. */
export const remindAfterMs = 24 * 3600_000
export const checkEveryMs = 10_000
export const postBackoff = { firstMs: 5000, maxMs: 300_000 }

const requestTimeoutMs = 10_000
/** Mail servers pause on purpose, and scan a message before they accept it. */
const mailTimeoutMs = 30_000
const maxReasonBytes = 200

/**
 * Sends a notification to the channel with this URL.
 * @throws {SwarmError} Unknown unless the receiver accepts it.
 */
export async function postNotification(
  env: Env,
  web: Web,
  cluster: Cluster,
  url: string,
  notification: Notification,
): Promise<void> {
  const destination = parseDestination(url)
  if (destination === undefined) throw new TypeError(`the stored URL of ${publicOrigin(url)} is invalid`)
  if (destination.service === 'smtp') return mailNotification(env, web, destination, cluster, notification)
  return sendRequest(env, web, buildRequest(destination, cluster, notification), destination)
}

/**
 * Sends a request to a secret URL.
 * @param destination lets the error quote the service's reason.
 * @throws {SwarmError} Unknown unless the receiver accepts it.
 */
export async function sendRequest(
  env: Env,
  web: Web,
  request: WebRequest,
  destination?: NotifyDestination,
): Promise<void> {
  const origin = publicOrigin(request.url)
  const { status, body } = await withDeadline(env, requestTimeoutMs, (signal) =>
    web.request(request, signal).catch((error: unknown) => {
      const reason = errorText(signal.aborted ? signal.reason : error)
      throw new SwarmError(
        'Unknown',
        `could not ${request.method === 'POST' ? 'post to' : 'call'} ${origin}: ${reason}`,
      )
    }),
  )
  if (status >= 200 && status <= 299) return
  const refusal = destination && readRefusal(destination, body)
  const reason = destination && refusal ? `: ${quoteServer(refusal, destination)}` : ''
  throw new SwarmError('Unknown', `${origin} responded with status ${status}${reason}`)
}

async function mailNotification(
  env: Env,
  web: Web,
  mailbox: Mailbox,
  cluster: Cluster,
  notification: Notification,
): Promise<void> {
  const { sendMail } = await import('./smtp.js')
  const subject = formatSubject(cluster, notification)
  const text = formatText(cluster, notification, textStyles.mail)
  try {
    await withDeadline(env, mailTimeoutMs, (signal) => sendMail(web, mailbox, { subject, text }, signal))
  } catch (error) {
    // The error is not kept as a cause, because it may contain the password.
    const reason = quoteServer(errorText(error), mailbox)
    throw new SwarmError('Unknown', `could not send mail to ${mailbox.to} through ${mailbox.host}: ${reason}`)
  }
}

/** Makes a server's words safe for the log, the status and the other channels. */
function quoteServer(words: string, destination: NotifyDestination): string {
  let text = words
  for (const secret of listSecrets(destination)) text = text.replaceAll(secret, '(hidden)')
  return toOneLine(cutText(text, maxReasonBytes))
}
