import { setTimeout as wait } from 'node:timers/promises'
import { Command } from 'commander'
import { findScope } from '../../../cli/names/index.js'
import { formatTable } from '../../../cli/table.js'
import { splitIntoChunks } from '../../../env/chunks.js'
import { formatBytes } from '../../../model/text/units.js'
import { call } from '../../../routes/call.js'
import { formatOption, hostOption, nonEmpty, printAs } from '../../../cli/flags.js'
import { isStdoutOpen, redraw } from '../../../cli/output.js'
import type { ResourceUsage, Usage } from '../../../routes/schema/usage.js'
import { connect } from '../../../cli/target.js'

const watchIntervalMs = 3000

const bars = '▁▂▃▄▅▆▇█'

export const usageCommand = new Command('usage')
  .summary('Show the CPUs, memory and disk that nodes, services and tasks use')
  .description(
    `Shows what each node and service uses, beside its reservations and limits, and a chart of the last hour. With a
service, a stack or --node, it shows their tasks. Run it on a manager.`,
  )
  .argument('[SERVICE|STACK]')
  .option('--node <NODE>', 'Show only this node and its tasks', nonEmpty)
  .option('-w, --watch', 'Stay, and show new values every few seconds')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of /skep/v1/usage'))
  .action(async (wanted = '', { node = '', watch, format }) => {
    const api = connect()
    const name = await findScope(api, wanted)

    for (; isStdoutOpen(); await wait(watchIntervalMs)) {
      const usage = await call(api, 'GET /skep/v1/usage', { query: { name, node } })
      if (watch && process.stdout.isTTY) redraw(process.stdout, 'screen')
      printAs(format, usage, formatUsage(usage, { name, node }))
      for (const warning of usage.warnings) console.error(`WARNING: values are missing: ${warning}`)
      if (!watch) return
    }
  })

const headings = (limit: string) => ['CPUS', 'RESERVED', limit, 'MEMORY', 'RESERVED', limit]
const cpusText = (nanoCpus: number) => (nanoCpus / 1e9).toFixed(2)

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
    const peak = Math.max(...series)
    const minutes = splitIntoChunks(series.toReversed(), 60 / stepSeconds).map((steps) => Math.max(...steps))
    const line = minutes.map((value) => bars.charAt(Math.round((value / (peak || 1)) * (bars.length - 1))))
    return [text(peak), line.reverse().join('')]
  }
  return formatTable([
    ['', 'PEAK', `LAST ${Math.ceil((nanoCpus.length * stepSeconds) / 60)} MIN`],
    ['CPUs', ...chart(nanoCpus, cpusText)],
    ['Memory', ...chart(memoryBytes, formatBytes)],
  ])
}
