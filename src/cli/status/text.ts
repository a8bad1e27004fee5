import { groupBy } from '../../env/group-by.js'
import { ownValue } from '../../env/own.js'
import type { Remedy, Problem, Warning } from '../../manager/problems/problem.js'
import { getTraits, pickNextStep } from '../../model/problems/problem-kinds.js'
import { argv, commandLine, inline } from '../../model/text/shell.js'
import type { CronState } from '../../routes/schema/cron.js'
import type { SwarmState } from '../../routes/schema/types.js'
import { changeTexts } from '../change-text.js'
import { timeText } from '../times.js'
import { table } from '../table.js'
import { siteLines, listSites } from './site-table.js'

/**
 * Formats the status: a one-sentence summary, the problems, a row for each service that has not converged, the cron
 * jobs, the sites and the warnings.
 * @param all whether to list converged services too, and the alternatives to each next step.
 */
export function statusText(
  {
    summary,
    services,
    problems,
    acknowledged,
    warnings,
  }: Pick<SwarmState, 'summary' | 'services' | 'problems' | 'acknowledged' | 'warnings'>,
  all: boolean,
): string {
  // The cause of a blocked problem lists it, and its service's last change is not to blame.
  const blocked = new Set(
    problems.flatMap((problem) =>
      problem.kind === 'service' && problem.blockedBy !== undefined ? problem.services : [],
    ),
  )
  const rows = services
    .filter(({ serviceName }) => all || !blocked.has(serviceName))
    .filter(({ lastChange, cron }) => (all && cron === undefined) || lastChange !== undefined)
    .flatMap((service) => {
      const { serviceName, reason, running, desired, lastChange } = service
      const [problem] =
        reason === ''
          ? problems.filter(
              (problem) => getTraits(problem.kind).needsAction && problem.services.includes(serviceName),
            )
          : []
      const first = [
        serviceName,
        problem ? 'problem' : stateWord(service),
        `${running} of ${desired}`,
        problem?.text ?? reason,
      ]
      return lastChange === undefined ? [first] : [first, ['', '', '', lastChangeText(lastChange)]]
    })
  const header = ['SERVICE', 'STATE', 'RUNNING', 'REASON, AND THE LAST CHANGE']
  const sites = listSites(services)
  const accepted = acknowledged.map(({ acknowledgedAt, text }) => [timeText(acknowledgedAt), text])
  return [
    summary,
    ...problemLines(problems, all ? [] : services.map(({ serviceName }) => serviceName)),
    ...(rows.length === 0 ? [] : ['', ...table([header, ...rows])]),
    ...services.flatMap(firstFailureLines),
    ...cronLines(services),
    ...(sites.length === 0 ? [] : ['', ...siteLines(sites)]),
    ...(accepted.length === 0 ? [] : ['', ...table([['ACKNOWLEDGED', 'PROBLEM'], ...accepted])]),
    ...(warnings.length === 0 ? [] : ['', ...warnings.map(warningLine)]),
  ].join('\n')
}

/**
 * Breaks a line of `statusText` between words. A table's row continues in its last column. Commands stay whole, also
 * those in quotes, so that users can copy them. So do the lines of a log.
 */
export function wrapStatusLine(line: string, width: number): readonly string[] {
  if (line.length <= width || /^( {6}\S| {2}\| )/.test(line)) return [line]
  const indent = /^(?: {2}- |.* {3})/.exec(line.slice(0, width))?.[0].length ?? 2
  const rows: string[] = []
  let row = ''
  for (const [spaced, word = ''] of line.trimEnd().matchAll(/ *((?:(['"`]).*?\2|[^ ])[^ ]*)/g)) {
    if (row === '' || row.length + spaced.length <= width) row += spaced
    else {
      rows.push(row)
      row = word.padStart(Math.min(indent + word.length, width))
    }
  }
  return [...rows, row]
}

/** Returns Compose's word for a state of the API, if it has one. */
export function stateWord({ state, hasHealthCheck }: SwarmState['services'][number]): string {
  if (state === 'converged') return hasHealthCheck ? 'healthy' : 'running'
  return state === 'complete' ? 'exited (0)' : state
}

export const warningLine = ({ text }: Pick<Warning, 'text'>): string => `warning: ${text}`

/**
 * Formats each problem as a blank line, its text, the problems that it blocks, and its remedies.
 * @param briefFor the services whose problems show only the next step, because their own status has the alternatives.
 */
export function problemLines(
  problems: readonly Problem[],
  briefFor: readonly string[] = [],
): readonly string[] {
  const ids = new Set(problems.map(({ id }) => id))
  const byCause = groupBy(problems, ({ blockedBy = '' }) => (ids.has(blockedBy) ? blockedBy : undefined))
  const lines: string[] = []
  for (const { id, kind, text, remedies, services } of byCause.get(undefined) ?? []) {
    lines.push('', `! ${text}`)
    for (const blocked of byCause.get(id) ?? []) lines.push(`  - ${blocked.text}`)
    const service = services.find((name) => briefFor.includes(name))
    const shown = service === undefined ? remedies : pickNextStep(remedies)
    lines.push(...shown.flatMap(formatRemedy))
    if (service !== undefined && shown.length < remedies.length)
      lines.push(`  For other remedies, run ${inline(argv('skep status', service))}.`)
    if (getTraits(kind).acknowledgement !== 'none')
      lines.push(
        ...formatRemedy({ text: 'Or accept it.', command: argv('skep status', { '--acknowledge': id }) }),
      )
  }
  return lines
}

export function formatRemedy({ text, command }: Remedy): string[] {
  return [`  ${text}`, ...(command === undefined ? [] : [`      ${commandLine(command)}`])]
}

function firstFailureLines({ serviceName, firstFailure }: SwarmState['services'][number]): readonly string[] {
  if (firstFailure === undefined || firstFailure.lastLines.length === 0) return []
  const { endedAt, error, lastLines } = firstFailure
  const title = `${serviceName} first failed at ${timeText(endedAt)}: ${error || 'exit code 0'}`
  return ['', title, ...lastLines.map((line) => `  | ${line}`)]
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
  const [first, ...more] = changeTexts(changes ?? [])
  const what = first === undefined ? '' : `: ${first}${more.length === 0 ? '' : ` and ${more.length} more`}`
  return `${ownValue(verbs, cause) ?? 'updated'} ${timeText(setAt)}, revision ${revision}${what}`
}

/** Formats a table of the services that are cron jobs, preceded by a blank line. Returns no lines if there are none. */
function cronLines(
  services: readonly { readonly serviceName: string; readonly cron?: CronState }[],
): readonly string[] {
  const rows = services.flatMap(({ serviceName, cron }) =>
    cron
      ? [[serviceName, `${cron.schedule} (${cron.timezone})`, timeText(cron.nextRunAt), runsText(cron)]]
      : [],
  )
  return rows.length === 0 ? [] : ['', ...table([['CRON JOB', 'SCHEDULE', 'NEXT RUN', 'LAST RUN'], ...rows])]
}

function runsText({ run, lastRun }: CronState): string {
  const last = lastRun === undefined ? 'none' : `${lastRun.result} ${timeText(lastRun.endedAt)}`
  return run === undefined ? last : `${last}; in progress since ${timeText(run.startedAt)}`
}
