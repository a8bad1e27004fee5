// Formats a notification about the swarm's problems, and posts it to the webhook of `skep.notify`.

import { withDeadline } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import type { Web, WebRequest } from '../../../env/web.js'
import { errorText, SwarmError, wrongState } from '../../../model/errors.js'
import type { Cluster } from '../../../model/objects.js'
import type { Remedy, Problem } from '../../../manager/problems/problem.js'
import { printable } from '../../../model/text/printable.js'
import { commandLine } from '../../../model/text/shell.js'

/**
 * A problem is announced after it has lasted this long. Its end is announced after the same delay, to avoid flapping.
 */
export const announceAfterMs = 60_000
/** A problem that nobody has acknowledged is posted again after this time. */
export const remindAfterMs = 24 * 3600_000
export const checkEveryMs = 10_000
export const postBackoff = { firstMs: 5000, maxMs: 300_000 }

const timeoutMs = 10_000
/** Chat services truncate or reject long messages. */
const maxLines = 20
/** Neutralizes `<!channel>`, `@all` and links, which a worker or a deployer could inject into a chat message. */
const escapes: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '@': '@\u200b',
  ']': ']\u200b',
}

export interface Notification {
  /** The same for each attempt to deliver one message. */
  readonly id: string
  /** A sentence for the start of the text. */
  readonly remark?: string
  /** The new problems. */
  readonly begun: readonly Problem[]
  /** Reminders: the problems that were posted `remindAfterMs` ago and still exist. */
  readonly lasting?: readonly Problem[]
  readonly ended: readonly Pick<Problem, 'text'>[]
}

/**
 * Posts a notification to the URL of `skep.notify`, and returns the URL's origin.
 * @throws {SwarmError} FailedPrecondition without that label; Unknown unless the receiver accepts the message. No
 * message contains more of the URL than its host.
 */
export async function postNotification(
  env: Env,
  web: Web,
  { id: swarmId, notify, awaitsTakeOver }: Cluster,
  notification: Notification,
): Promise<string> {
  if (notify === undefined) throw wrongState("the swarm notifies nobody: run 'skep label skep.notify=URL'")
  const { id, begun, lasting = [], ended } = notification
  const body = JSON.stringify({
    // Mark a restored swarm, because it has the same ID and webhook as the original.
    text: formatNotification(
      `${awaitsTakeOver ? 'Restored swarm' : 'Swarm'} ${swarmId.slice(0, 12)}`,
      notification,
    ),
    id,
    swarmId,
    begun: begun.map(sanitizeProblem),
    ...(lasting.length > 0 && { lasting: lasting.map(sanitizeProblem) }),
    ended: ended.map(({ text }) => ({ text: printable(text, ' ') })),
  })
  const request = { method: 'POST', url: notify.url, headers: { 'Content-Type': 'application/json' }, body }
  return send(env, web, request)
}

/**
 * Sends a request to a secret URL, and returns the URL's origin.
 * @throws {SwarmError} Unknown unless the receiver accepts it.
 */
export async function send(env: Env, web: Web, request: WebRequest): Promise<string> {
  const { origin } = new URL(request.url)
  const { status } = await withDeadline(env, timeoutMs, (signal) =>
    web.request(request, signal).catch((error: unknown) => {
      const reason = errorText(signal.aborted ? signal.reason : error)
      throw new SwarmError(
        'Unknown',
        `could not ${request.method === 'POST' ? 'post to' : 'call'} ${origin}: ${reason}`,
      )
    }),
  )
  if (status < 200 || status > 299)
    throw new SwarmError('Unknown', `${origin} responded with status ${status}`)
  return origin
}

/** Drops a remedy's command if `escapeForChat` would change it, because it could then act on the wrong path. */
function withIntactCommand({ text, command }: Remedy): Remedy {
  return command?.every((word) => escapeForChat(word) === word) === true ? { text, command } : { text }
}

/** Returns a copy of the problem in which every string, at any depth, is printable. */
function sanitizeProblem(problem: Problem): unknown {
  return JSON.parse(
    JSON.stringify({ ...problem, remedies: problem.remedies.map(withIntactCommand) }),
    (_key, value: unknown) => (typeof value === 'string' ? printable(value, ' ') : value),
  )
}

function formatLine(heading: string, { text, remedies }: Problem): string {
  const [first] = remedies.map(withIntactCommand)
  return [`${heading}: ${text}.`, first?.text, first?.command && commandLine(first.command)]
    .filter(Boolean)
    .join(' ')
}

function formatNotification(sender: string, { remark, begun, lasting = [], ended }: Notification): string {
  const lines = [
    ...begun.map((problem) => formatLine('Problem', problem)),
    ...lasting.map((problem) => formatLine('Still', problem)),
    ...ended.map(({ text }) => `Ended: ${text}`),
  ]
  return [
    `${sender}:${remark === undefined ? '' : ` ${remark}`}`,
    ...lines.slice(0, maxLines),
    ...(lines.length > maxLines
      ? [`There are ${lines.length - maxLines} more changes. See 'skep status'.`]
      : []),
  ]
    .map(escapeForChat)
    .join('\n')
}

function escapeForChat(text: string): string {
  return printable(text, ' ')
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/[&<>@\]]/g, (char) => escapes[char] ?? char)
}
