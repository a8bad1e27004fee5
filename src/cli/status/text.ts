import type { CronState } from '../../routes/schema/cron.js'
import type { LeftData } from '../../store/stickiness.js'
import { changeText, timeText, type FieldChange } from '../change-text.js'
import { table } from '../table.js'
import { cronLines } from './cron.js'

/** The response of `/skep/v1/status`. */
export interface SwarmState {
  readonly converged: boolean
  readonly summary: string
  readonly services: readonly {
    readonly serviceName: string
    readonly state: string
    readonly reason: string
    readonly running: number
    readonly desired: number
    readonly revision: number
    readonly stability: string
    readonly dataLeftBehind?: readonly LeftData[]
    readonly cron?: CronState
    readonly lastChange?: {
      readonly revision: number
      readonly setAt: string
      readonly cause?: string
      readonly changes: readonly FieldChange[] | null
    }
  }[]
}

/**
 * Formats the status: a one-sentence summary, then a row for each service that has not converged, then the cron jobs.
 * @param all whether to list converged services too.
 */
export function statusText({ summary, services }: SwarmState, all: boolean): string {
  const shown = services.filter(
    ({ lastChange, cron }) => (all && cron === undefined) || lastChange !== undefined,
  )
  const leftData = services.flatMap(({ dataLeftBehind = [] }) => dataLeftBehind.flatMap(leftDataLines))
  if (shown.length === 0) return [summary, ...cronLines(services), ...leftData].join('\n')
  const rows = shown.flatMap(({ serviceName, state, reason, running, desired, lastChange }) => {
    const first = [serviceName, state, `${running} of ${desired}`, reason]
    return lastChange === undefined ? [first] : [first, ['', '', '', lastChangeText(lastChange)]]
  })
  return [
    summary,
    '',
    ...table([['SERVICE', 'STATE', 'RUNNING', 'REASON, AND THE LAST CHANGE'], ...rows]),
    ...cronLines(services),
    ...leftData,
  ].join('\n')
}

function leftDataLines({ text, source, hostname }: LeftData): readonly string[] {
  return ['', `! ${text}`, `  If you do not need it, run 'skep volume forget ${source} --node ${hostname}'`]
}

const verbs: Readonly<Record<string, string>> = {
  create: 'created',
  rollback: 'rolled back',
  failure: 'rolled back after a failure',
}

function lastChangeText({
  revision,
  setAt,
  cause = 'update',
  changes,
}: NonNullable<SwarmState['services'][number]['lastChange']>): string {
  const [first, ...more] = (changes ?? []).map((change) => changeText(change))
  const what = first === undefined ? '' : `: ${first}${more.length === 0 ? '' : ` and ${more.length} more`}`
  return `${verbs[cause] ?? 'updated'} ${timeText(setAt)}, revision ${revision}${what}`
}
