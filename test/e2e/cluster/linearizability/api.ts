import type { ClusterNode } from '../../../lib/cluster/cluster.js'
import type { Reply } from '../../../lib/clients/http-client.js'
import type { History } from './history.js'

/** Request timeout, which limits how long a broken manager can block a client. */
const responseTimeoutMs = 4000

export interface Config {
  readonly ID: string
  readonly Version: { readonly Index: number }
  readonly Spec: { readonly Name: string; readonly Labels: Readonly<Record<string, string>> }
}

/** Makes an API call. Returns undefined if it failed or timed out, so that its outcome is unknown. */
export async function call(
  { skepd }: ClusterNode,
  method: string,
  path: string,
  body?: unknown,
  timeoutMs = responseTimeoutMs,
): Promise<Reply | undefined> {
  try {
    return await skepd.request(method, path, { timeoutMs, ...(body !== undefined && { body }) })
  } catch {
    return undefined
  }
}

/** Whether the reply is an error that is acceptable while the swarm has no leader, or the node no manager. */
export function isRefusal(history: History, { status, text }: Reply): boolean {
  if (status !== 500 && status !== 503) return false
  history.refused(text)
  return true
}
