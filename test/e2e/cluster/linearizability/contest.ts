import type { ClusterNode } from '../../../lib/cluster/cluster.js'
import type { Reply } from '../../../lib/clients/http-client.js'
import { call, isRefusal, type Config } from './api.js'
import type { History, RecordedCall } from './history.js'

/**
 * One turn of a client that competes with others for a config: it reads the config, and sends two writes at once. So
 * many writes are refused because of another one that is still in flight. A read follows each refusal at once.
 * @param value unique to this turn.
 * @returns whether the manager responded.
 */
export async function contest(
  history: History,
  node: ClusterNode,
  config: string,
  value: string,
  random: () => number,
): Promise<boolean> {
  const path = `/configs/${config}`
  const read = async () => {
    const startMs = performance.now()
    const reply = await call(node, 'GET', path)
    const outcome = outcomeOf(history, reply)
    const shown = outcome === 'ok' ? (reply?.json() as Config) : undefined
    const label = shown?.Spec.Labels['value']
    // A read without a response says nothing.
    if (outcome !== 'unknown')
      history.calls.push({ config, kind: 'read', value: label, outcome, startMs, endMs: performance.now() })
    return { outcome, from: label, version: shown?.Version.Index }
  }
  const { outcome: first, from, version } = await read()
  if (first === 'unknown') return false
  const kind = version === undefined ? 'create' : random() < 0.3 ? 'remove' : 'update'
  const write = async (own: string) => {
    const spec = { Name: config, Data: 'eA==', Labels: { value: own } }
    const requests = {
      create: () => call(node, 'POST', '/configs/create', spec),
      update: () => call(node, 'POST', `${path}/update?version=${version}`, spec),
      remove: () => call(node, 'DELETE', path),
    }
    const startMs = performance.now()
    const outcome = outcomeOf(history, await requests[kind]())
    history.calls.push({ config, kind, value: own, from, outcome, startMs, endMs: performance.now() })
    if (outcome !== 'ok' && outcome !== 'unknown') await read()
    return outcome
  }
  return !(await Promise.all([write(`${value}a`), write(`${value}b`)])).includes('unknown')
}

function outcomeOf(history: History, reply: Reply | undefined): RecordedCall['outcome'] {
  if (reply === undefined) return 'unknown'
  if (reply.status < 300) return 'ok'
  if (reply.status === 404) return 'not-found'
  if (reply.status === 409) return 'conflict'
  if (reply.text.includes('update out of sequence')) return 'out-of-sequence'
  if (!isRefusal(history, reply))
    history.report(`a call for a config is answered ${reply.status} ${reply.text}`)
  return 'unknown'
}
