// The lines below the display: remarks first, and the result last.
import { getTraits, pickNextStep } from '../../model/problems/problem-kinds.js'
import { argv, inline } from '../../model/text/shell.js'
import { counted } from '../../model/text/units.js'
import type { Visitors } from '../../routes/schema/sites.js'
import { isLive, type Output } from '../output.js'
import { announce, secondsText } from '../progress-view.js'
import { listSites, type ListedSite } from '../status/site-table.js'
import { formatRemedy, problemLines, warningLine } from '../status/text.js'
import type { Result } from './follow.js'
import type { Report } from './progress.js'

export interface ReleaseFigures {
  /** The time since the command began. */
  readonly elapsedMs: number
  readonly visitors?: Visitors | undefined
}

/** Prints how a deployment, or a change of replicas, has ended. Bad news goes to `stderr`. */
export function printEnding(
  result: Result,
  { elapsedMs, visitors }: ReleaseFigures,
  { stdout, stderr }: { readonly stdout: Output; readonly stderr: Output } = process,
): void {
  const { followed, report, outcome, canaries } = result
  const { name } = followed
  const { cause, problems, incidents = [] } = report
  const print = (output: Output, lines: readonly string[]) =>
    lines.forEach((line) => output.write(`${line}\n`))
  const end = (mark: 'done' | 'failed' | 'troubled', text: string, lines: readonly string[], note = '') => {
    const output = mark === 'done' ? stdout : stderr
    if (isLive(output)) output.write('\n')
    announce(output, mark, { text, style: 'bold' }, { text: note, style: 'dim' })
    print(
      output,
      lines.map((line) => `  ${line}`),
    )
  }
  const status = inline(argv('skep status', name))
  const counts = visitorLines(visitors, outcome === 'failed')

  for (const { kind, serviceName, text } of incidents) {
    if (kind === 'died') print(stderr, [`! ${serviceName}: ${text}`])
    else print(stdout, [`* ${serviceName}: ${text}`])
  }
  print(stdout, canaries)
  if (outcome === 'late')
    return end('troubled', `${name} is not ready in time`, [
      ...waitLines(report),
      `To follow it, run ${status}`,
    ])
  if (outcome === 'failed') {
    if (cause === undefined)
      return end('failed', `${name} was deployed again or removed during this deployment`, [])
    const lines =
      report.status === 'superseded'
        ? []
        : [...causeLines(cause, report), ...counts, ...nextStepLines(name, cause, report)]
    return end('failed', `${cause.serviceName}: ${cause.text}`, lines)
  }

  const isWatched = report.outcome === 'running'
  if (!isWatched) {
    for (const { kind, name: pruned, obstacle } of report.pruned ?? []) {
      if (obstacle === undefined) print(stdout, [`${pruned} is removed`])
      else print(stderr, [`! ${kind} ${pruned} stays: ${obstacle}`])
    }
    print(
      stderr,
      report.warnings.map((text) => warningLine({ text })),
    )
    print(stderr, report.outcome === 'troubled' ? problemLines(problems) : problems.map(warningLine))
  }
  if (outcome === 'troubled') return end('troubled', `${name} is deployed, but needs attention`, counts)
  // The leader tries the sites only for the verdict on a stack.
  if (followed.deploymentId === undefined) return
  const note = ` in ${secondsText(elapsedMs)}${report.message ? ` (${report.message})` : ''}`
  if (isWatched)
    return end(
      'done',
      `${name} started`,
      [`Skep is still watching this release. For its verdict, run ${status}`],
      note,
    )
  const sites = listServedSites(report)
  const [url, ...others] = sites
    .filter(({ errorStatus }) => errorStatus === undefined)
    .map((site) => site.url)
  const errors = sites.flatMap((site) =>
    site.errorStatus ? `${site.url} answers with ${site.errorStatus}` : [],
  )
  const title = url === undefined ? `${name} was deployed` : `${name} is live at ${url}`
  const mark = url === undefined && errors.length > 0 ? 'troubled' : 'done'
  end(mark, title, [...others.map((other) => `Also at ${other}`), ...errors, ...counts], note)
}

/** Lists the routes that reach a task, the shortest first, because that is usually the front page. */
function listServedSites({ services }: Report): readonly ListedSite[] {
  return listSites(services)
    .filter(
      ({ tasks, cause, certificate }) =>
        tasks > 0 && cause !== 'no-proxy' && ['valid', 'off'].includes(certificate),
    )
    .sort((a, b) => a.url.length - b.url.length)
}

/** Says nothing without requests, or if the counts of a proxy are missing. */
function visitorLines(visitors: Visitors | undefined, hasFailed: boolean): readonly string[] {
  if (visitors === undefined || visitors.requests === 0 || visitors.warnings.length > 0) return []
  const { requests, errors, longestWaitMs = 0 } = visitors
  // A request that still waits for the failed task is counted only when it ends.
  if (hasFailed) return errors === 0 ? [] : [`At least ${counted(errors, 'request')} failed`]
  const failures =
    errors === 0 ? 'No request failed.' : `${errors} of ${counted(requests, 'request')} failed.`
  // The wait is a lower bound, so it must not be rounded up.
  const waitedMs = Math.floor(longestWaitMs / 100) * 100
  return [waitedMs > 0 ? `${failures} The longest wait was at least ${secondsText(waitedMs)}.` : failures]
}

function waitLines({ cause, services }: Report): readonly string[] {
  return [
    ...(cause === undefined ? [] : [`${cause.serviceName}: ${cause.text}`]),
    ...services.flatMap(({ serviceName, reason }) => (reason === '' ? [] : `${serviceName}: ${reason}`)),
  ]
}

type Cause = NonNullable<Report['cause']>

/** Returns the end of the log, a hint for some causes, and what runs now. */
function causeLines(cause: Cause, { services, returned = [], released = [] }: Report): readonly string[] {
  const { kind, serviceName, lastLines = [], logError } = cause
  const lines = lastLines.map((line) => `| ${line}`)
  if (logError !== undefined) lines.push(`Skep cannot read its log: ${logError}`)
  if (kind === 'exiting')
    lines.push(
      'If this service is meant to end, declare that in one of two ways:',
      '- Remove its `restart`, its ports and its routes, and let no service wait for it to be healthy.',
      `- Give it \`deploy: { mode: replicated-job }\`, and run 'skep down ${serviceName}' before you deploy again.`,
    )
  const stopped = stoppedServices(services)
  for (const service of returned)
    lines.push(`${service} ${stopped.includes(service) ? 'has' : 'runs'} its previous release again`)
  if (released.length > 0) lines.push(`On the new release: ${released.join(', ')}`)
  if (stopped.length > 0) lines.push(`Stopped: ${stopped.join(', ')}`)
  const down = services.filter(({ running, desired, cron }) => running === 0 && desired > 0 && !cron)
  if (down.length > 0) lines.push(`Not running: ${down.map((service) => service.serviceName).join(', ')}`)
  return lines
}

function stoppedServices(services: Report['services']): readonly string[] {
  return services.filter(({ state }) => state === 'stopped').map(({ serviceName }) => serviceName)
}

/** Returns the next step of the problem that the failure has left, so that `skep status` gives the same remedy. */
function nextStepLines(
  name: string,
  cause: Cause,
  { problems, services, number }: Report,
): readonly string[] {
  if (stoppedServices(services).includes(cause.serviceName))
    return [`${cause.serviceName} stays stopped. Correct the cause, and deploy again`]
  const problem = problems.find(
    ({ kind, services: affected }) =>
      affected.includes(cause.serviceName) &&
      (kind === cause.kind || getTraits(kind).deployment === 'judges'),
  )
  if (problem === undefined) return [`For its present state, run ${inline(argv('skep status', name))}`]
  // The ending indents all its lines.
  return pickNextStep(problem.remedies)
    .map((step) => bindRollback(step, number))
    .flatMap(formatRemedy)
    .map((line) => line.slice(2))
}

/** Names the failed deployment in a rollback command, because the user may run it after a colleague has deployed. */
function bindRollback<T extends { readonly command?: readonly string[] }>(
  step: T,
  failed: number | undefined,
): T {
  if (failed === undefined || step.command?.[1] !== 'rollback') return step
  return { ...step, command: [...step.command, '--from', String(failed)] }
}
