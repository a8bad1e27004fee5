import type { Env } from '../../env/env.js'
import type { DeploymentProgress, ProgressReport } from '../../routes/schema/progress.js'
import type { Output, Span } from '../output.js'
import {
  frameMs,
  marks,
  plainText,
  ProgressView,
  secondsText,
  spinner,
  type ProgressLine,
} from '../progress-view.js'
import { listSites } from '../status/site-table.js'
import { describeState } from '../status/text.js'
import { formatRelativeTime } from '../times.js'

/** The progress of a deployment, a stack or a service. */
export type Report = ProgressReport & Partial<DeploymentProgress & DeploymentProgress['stack']>

/** One service's line in the display. It has a spinner until it has a mark. */
interface Row {
  readonly mark?: keyof typeof marks
  readonly state: string
  readonly count?: string
  readonly reason?: string
  /**
   * When the service reached this state and count, in milliseconds since the display started. Absent if the service was
   * already done at the start.
   */
  readonly sinceMs?: number | undefined
}

/** Without a terminal, the reason for a wait is printed only after this time, because most waits end sooner. */
export const quietMs = 3000
const stateWidth = 'rolled-back'.length

/** Shows services while they change: one live line for each on a terminal, and otherwise a line for each new state. */
export class ServiceDisplay {
  readonly #env: Pick<Env, 'after' | 'monotonicMs'>
  readonly #output: Output
  readonly #view: ProgressView
  readonly #startMs: number
  readonly #rows: Map<string, Row>
  readonly #logged = new Map<string, { readonly row: Row; readonly atMs: number }>()
  #footer = ''
  #stopTimer = () => {}

  constructor(env: Pick<Env, 'after' | 'monotonicMs'>, output: Output, names: readonly string[]) {
    this.#env = env
    this.#output = output
    this.#view = new ProgressView(output)
    this.#startMs = env.monotonicMs()
    this.#rows = new Map(names.map((name) => [name, { state: '' }]))
    this.#draw()
  }

  /** @param footer what all services wait for. Only a terminal shows it. */
  update(names: readonly string[], report: Report, footer = ''): void {
    for (const name of names) {
      const last = this.#rows.get(name)
      const row = buildRow(name, report)
      const wasDoneAtStart = last?.state === '' && row.mark === 'done' && report.deploymentId !== undefined
      const isSame = last?.state === row.state && last.count === row.count
      const sinceMs = isSame || wasDoneAtStart ? last.sinceMs : this.#elapsedMs
      this.#rows.set(name, { ...row, sinceMs })
    }
    this.#footer = footer
    this.#draw()
  }

  /** Stops the spinners, and leaves the last states on the screen. */
  close(): void {
    this.#stopTimer()
    // Drop the reasons of unfinished services, because `printEnding` gives them next.
    for (const [name, { mark = 'open', reason = '', ...row }] of this.#rows)
      this.#rows.set(name, { ...row, mark, reason: mark === 'done' ? reason : '' })
    this.#view.keep(this.#lines())
  }

  get #elapsedMs(): number {
    return this.#env.monotonicMs() - this.#startMs
  }

  #draw(): void {
    if (this.#view.isLive) {
      const lines = [...this.#lines()]
      if (this.#footer !== '') lines.push({ text: [spinner(this.#elapsedMs), { text: this.#footer }] })
      this.#view.show(lines)
    } else {
      for (const [name, row] of this.#rows) this.#log(name, row)
    }
    this.#stopTimer()
    this.#stopTimer = this.#env.after(this.#view.isLive ? frameMs : quietMs, () => this.#draw())
  }

  #lines(): readonly ProgressLine[] {
    const nowMs = this.#elapsedMs
    return [...this.#rows].map(([name, row]) => ({
      text: [
        row.mark ? marks[row.mark] : spinner(nowMs),
        ...this.#cells(name, row, row.mark ? row.sinceMs : nowMs),
      ],
      isDone: row.mark === 'done',
    }))
  }

  /** Prints a row, for output that is not a terminal, if its state is new or it has waited a while for a new reason. */
  #log(name: string, row: Row): void {
    const nowMs = this.#elapsedMs
    const last = this.#logged.get(name)
    const isNew = row.state !== (last?.row.state ?? '') || row.count !== last?.row.count
    // Ignore the reason of a row that is done, because a cron job's reason changes all the time as its next run nears.
    const hasNewReason = row.mark !== 'done' && !!row.reason && row.reason !== last?.row.reason
    const isLasting = hasNewReason && nowMs - (last?.atMs ?? 0) >= quietMs
    if (!isNew && !isLasting) return

    const hasJustBegun = isNew && ['starting', 'updating', 'reverting'].includes(row.state)
    const shown = hasJustBegun ? { ...row, reason: '' } : row
    this.#logged.set(name, { row: shown, atMs: nowMs })
    this.#output.write(`${plainText(this.#cells(name, shown, isNew ? row.sinceMs : nowMs))}\n`)
  }

  #cells(name: string, { mark, state, count, reason }: Row, ms: number | undefined): readonly Span[] {
    const nameWidth = Math.max(...[...this.#rows.keys()].map(({ length }) => length))
    const time = ms === undefined ? '' : secondsText(ms).padStart('10.0 s'.length)
    const details = (count === undefined ? [reason] : [count, time, reason]).filter(Boolean)
    return [
      { text: `${name.padEnd(nameWidth)}   ` },
      { text: details.length > 0 ? state.padEnd(stateWidth) : state, style: mark && marks[mark].style },
      { text: details.map((text) => `   ${text}`).join(''), style: 'dim' },
    ]
  }
}

function buildRow(name: string, report: Report): Row {
  const service = report.services.find(({ serviceName }) => serviceName === name)
  if (service === undefined) return { mark: 'failed', state: 'removed' }
  const { state, stage, outcome, running, desired, reason, cron, lastChange } = service
  if (cron !== undefined)
    return { mark: 'done', state: 'scheduled', reason: `next run ${formatRelativeTime(cron.nextRunAt)}` }
  const count = `${outcome === 'converged' ? desired : running} of ${desired}`
  const isUndone = lastChange?.cause === 'failure'
  if (report.outcome === 'failed' && (outcome === 'failed' || report.cause?.serviceName === name))
    return {
      mark: 'failed',
      state: isUndone && running === desired ? 'rolled-back' : 'failed',
      count,
      reason,
    }
  if (outcome === 'failed') return { mark: 'troubled', state, count, reason }

  const up = describeState({ ...service, state: 'converged' })
  if (outcome === 'converged') {
    if (listSites([service]).some(({ certificate }) => certificate === 'ordering'))
      return { state: up, count, reason: 'waits for its certificate' }
    // The API says `failing` for a while after a recovery, and `updating` until the monitor period is over.
    return {
      mark: 'done',
      state: ['failing', 'updating'].includes(state) ? up : describeState(service),
      count,
    }
  }
  if (state === 'stopped') return { state: 'stopping' }
  if (isUndone && state === 'updating') return { state: 'reverting', count, reason }
  if (state === 'converged' || stage === 'serving' || stage === 'watched') {
    // A running service with neither a health check nor a proxy route may be a database migration, which is done only
    // when it exits. So do not mark it as done yet.
    const serves = service.hasHealthCheck || service.sites || (report.reached ?? 'started') !== 'started'
    if (state === 'failing') return { state: up, count, reason: `restarted after ${reason}` }
    return { ...(serves && { mark: 'done' }), state: up, count }
  }
  return { state: state === 'pending' ? 'starting' : state, count, reason }
}
