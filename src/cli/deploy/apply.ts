import { hostname, userInfo } from 'node:os'
import { setTimeout as wait } from 'node:timers/promises'
import type { Stack } from '../../compose/stack/stack.js'
import { parseDurationMs } from '../../model/duration.js'
import type { DaemonClient } from '../daemon-client.js'
import type { SwarmState } from '../status/text.js'
import { lastWords } from './last-words.js'
import { DeployProgress } from './progress.js'
import { registryHeaders } from './registry-headers.js'
import { hasChanges, planText, type DeployPlan } from './text.js'

/** Flags of all commands that change a whole stack. */
export const applyFlags = {
  plan: { type: 'boolean', default: false },
  'with-registry-auth': { type: 'boolean', default: false },
  detach: { type: 'boolean', short: 'd', default: false },
  timeout: { type: 'string', default: '10m' },
} as const

export interface ApplyOptions {
  readonly plan: boolean
  readonly prune: boolean
  readonly 'with-registry-auth': boolean
  readonly detach: boolean
  /** A Go duration. */
  readonly timeout: string
  readonly format: 'text' | 'json'
}

const exitCodes = { converged: 0, failed: 2, late: 3, changes: 10 } as const
const pollIntervalMs = 300

/** Shows what a deployment changes, does it, and waits until every service is where it should be. @returns the exit code. */
export async function applyStack(
  api: DaemonClient,
  name: string,
  stack: Omit<Stack, 'unused'>,
  options: ApplyOptions,
): Promise<number> {
  const timeoutMs = parseDurationMs(options.timeout)
  const path = `/skep/v1/stacks/${encodeURIComponent(name)}`
  const prune = `prune=${options.prune}`
  const plan = (await api.json('POST', `${path}/plan?${prune}`, { json: stack })) as DeployPlan
  console.log(options.plan && options.format === 'json' ? JSON.stringify(plan, undefined, 2) : planText(plan))
  if (options.plan) return hasChanges(plan) ? exitCodes.changes : 0

  const headers = options['with-registry-auth'] ? await registryHeaders(stack.services) : {}
  const author = encodeURIComponent(`${userName()}@${hostname()}`)
  await api.json('POST', `${path}?${prune}&basis=${plan.basis}&author=${author}`, { json: stack }, headers)
  return options.detach ? 0 : await follow(api, name, timeoutMs)
}

/** Containers of CI systems often run as a user that has no name. */
function userName(): string {
  try {
    return userInfo().username
  } catch {
    return String(process.getuid?.() ?? '')
  }
}

/** Prints how the services get on. @returns the exit code. */
async function follow(api: DaemonClient, stack: string, timeoutMs: number): Promise<number> {
  const progress = new DeployProgress()
  const start = performance.now()
  for (;;) {
    await wait(pollIntervalMs)
    const { services } = (await api.json(
      'GET',
      `/skep/v1/status?name=${encodeURIComponent(stack)}`,
    )) as SwarmState
    const nowMs = performance.now()
    const { lines, outcome } = progress.step(services, nowMs)
    for (const line of lines) console.log(line)
    if (outcome === 'failed') {
      for (const { serviceName } of progress.failures(services, nowMs)) {
        for (const line of await lastWords(api, serviceName)) console.error(line)
      }
    }
    if (outcome !== undefined) return exitCodes[outcome]
    if (nowMs - start >= timeoutMs) {
      console.error(`stack ${stack} has not converged in time; 'skep status ${stack}' says why`)
      return exitCodes.late
    }
  }
}
