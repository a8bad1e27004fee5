import { setTimeout as wait } from 'node:timers/promises'
import { Command, Option } from 'commander'
import { findScope } from '../../../cli/names/index.js'
import { formatTable } from '../../../cli/table.js'
import { splitIntoChunks } from '../../../env/chunks.js'
import { formatBytes } from '../../../model/text/units.js'
import { call } from '../../../routes/call.js'
import { formatOption, hostOption, nonEmpty, printAs } from '../../../cli/flags.js'
import { isStdoutOpen, redraw } from '../../../cli/output.js'
import type { ResourceUsage, Usage } from '../../../routes/schema/usage.js'
import { parseMomentMs } from '../../../cli/times.js'
import { env } from '../../../cli/env.js'
import { formatTime } from '../../../model/text/time.js'
import { drawBars, cpusText, formatHistory } from './history-text.js'
import { connect } from '../../../cli/target.js'

const watchIntervalMs = 3000

const parseMoment = (text: string) => formatTime(parseMomentMs(text, env.nowMs()))

export const usageCommand = new Command('usage')
  .summary('Show the CPUs, memory and disk that nodes, services and tasks use')
  .description(
    `Shows what each node and service uses, beside its reservations and limits, and a chart of the last hour. With a
service, a stack or --node, it shows their tasks. With --since, it shows up to a week instead, with the deployments,
crashes, errors, restarts and problems of that time. Run it on a manager.`,
  )
  .argument('[SERVICE|STACK]')
  .option('--node <NODE>', 'Show only this node and its tasks', nonEmpty)
  .option('--since <TIME>', 'Show the history from a time or an age, such as 12h or 7d', parseMoment)
  .option('--until <TIME>', 'End the history at a time or an age', parseMoment)
  .addOption(
    new Option('-w, --watch', 'Stay, and show new values every few seconds').conflicts(['since', 'until']),
  )
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of /skep/v1/usage or /skep/v1/usage/history'))
  .action(async (wanted = '', { node = '', since, until, watch, format }) => {
    const api = connect()
    const name = await findScope(api, wanted)

    if (since !== undefined || until !== undefined) {
      const history = await call(api, 'GET /skep/v1/usage/history', { query: { name, node, since, until } })
      printAs(format, history, formatHistory(history))
      warnOfMissing(history)
      return
    }
    for (; isStdoutOpen(); await wait(watchIntervalMs)) {
      const usage = await call(api, 'GET /skep/v1/usage', { query: { name, node } })
      if (watch && process.stdout.isTTY) redraw(process.stdout, 'screen')
      printAs(format, usage, formatUsage(usage, { name, node }))
      warnOfMissing(usage)
      if (!watch) return
    }
  })

function warnOfMissing({ warnings }: Pick<Usage, 'warnings'>): void {
  for (const warning of warnings) console.error(`WARNING: values are missing: ${warning}`)
}

const headings = (limit: string) => ['CPUS', 'RESERVED', limit, 'MEMORY', 'RESERVED', limit]

/**
 * Formats the output of `skep usage`.
 * @param selection the name and the node that the user asked for. Each is an empty string if not given.
 */
export function formatUsage(
  usage: Usage,
  selection: { readonly name: string; readonly node: string },
): string {
  const nodes = formatTable([
    ['NODE', ...headings('TOTAL'), 'FREE DISK'],
    ...usage.nodes.map(({ hostname, disk, ...row }) => [
      hostname,
      ...cells(row),
      disk === undefined ? '-' : `${formatBytes(disk.freeBytes)} of ${formatBytes(disk.totalBytes)}`,
    ]),
  ])
  const services = formatTable([
    ['SERVICE', 'TASKS', ...headings('LIMIT')],
    ...usage.services.map((row) => [row.serviceName, String(row.tasks), ...cells(row)]),
  ])
  const tasks = formatTable([
    ['TASK', 'NODE', ...headings('LIMIT')],
    ...usage.tasks.map((row) => [row.taskName, row.hostname, ...cells(row)]),
  ])
  const parts = [
    selection.name === '' ? nodes : services,
    selection.name === '' && selection.node === '' ? services : tasks,
    siteLines(usage),
    charts(usage.history),
  ]
  return parts
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n')
}

function siteLines({ services }: Usage): readonly string[] {
  const rows = services.flatMap(({ serviceName, traffic }) =>
    traffic ? [[serviceName, String(traffic.requests), String(traffic.errors)]] : [],
  )
  return rows.length === 0 ? [] : formatTable([['SITE', 'REQUESTS/MIN', 'ERRORS/MIN'], ...rows])
}

function cells({ nanoCpus, memoryBytes }: Record<'nanoCpus' | 'memoryBytes', ResourceUsage>): string[] {
  const texts = ({ used, reserved, limit }: ResourceUsage, text: (amount: number) => string) =>
    [used, reserved || undefined, limit].map((amount) => (amount === undefined ? '-' : text(amount)))
  return [...texts(nanoCpus, cpusText), ...texts(memoryBytes, formatBytes)]
}

/** Draws a bar for the highest value of each minute. The tallest bar is the peak. */
function charts({ stepSeconds, nanoCpus, memoryBytes }: Usage['history']): readonly string[] {
  if (nanoCpus.length === 0) return []
  const chart = (series: readonly number[], text: (amount: number) => string) => {
    const minutes = splitIntoChunks(series.toReversed(), 60 / stepSeconds).map((steps) => Math.max(...steps))
    return [text(Math.max(...series)), drawBars(minutes.reverse())]
  }
  return formatTable([
    ['', 'PEAK', `LAST ${Math.ceil((nanoCpus.length * stepSeconds) / 60)} MIN`],
    ['CPUs', ...chart(nanoCpus, cpusText)],
    ['Memory', ...chart(memoryBytes, formatBytes)],
  ])
}
