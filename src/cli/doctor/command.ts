import { Command, Option } from 'commander'
import type { Examination, NetworkDiffResponse } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { formatOption, hostOption, printAs } from '../flags.js'
import { formatTable } from '../table.js'
import { connect } from '../target.js'

export const doctorCommand = new Command('doctor')
  .summary('Check this node or all nodes, and say how to fix faults')
  .description(
    `Checks this node: its engine, disk, network, and connection to the swarm. Each check prints what it measured and, if
something is wrong, how to fix it. Exits with 1 if a check failed.`,
  )
  .option('-a, --all', 'Examine all nodes. Only on managers')
  .addOption(
    new Option(
      '--network [NETWORK]',
      "Only compare this node's interfaces, routes and packet filters with what the networks need",
    ).conflicts('all'),
  )
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of the API'))
  .action(async ({ all, network, format }) => {
    const api = connect()
    if (network !== undefined) {
      const diff = await call(api, 'GET /skep/v1/network/diff', {
        query: network === true ? {} : { network },
      })
      printAs(format, diff, formatDiff(diff))
      if (diff.problem !== '' || diff.differences.length > 0) process.exitCode = 1
      return
    }
    const examination = await call(api, 'GET /skep/v1/doctor', { query: { all } })
    printAs(format, examination, formatExamination(examination))
    if (summarizeFindings(examination) === 'fail') process.exitCode = 1
  })

type Finding = Examination['nodes'][number]['findings'][number]

export function summarizeFindings({ nodes }: Examination): Finding['result'] {
  const results = new Set(nodes.flatMap(({ findings }) => findings.map(({ result }) => result)))
  return (['fail', 'warn'] as const).find((result) => results.has(result)) ?? 'ok'
}

/** Formats the results of `skep doctor`, one paragraph per node. @param isLong false lists only faults. */
export function formatExamination({ nodes }: Examination, isLong = nodes.length === 1): string {
  const width = Math.max(...nodes.flatMap(({ findings }) => findings.map(({ check }) => check.length)))
  const paragraphs = nodes.map(({ hostname, findings }) => {
    const others = findings.filter(({ result }) => result !== 'ok')
    const shown = isLong ? findings : others.filter(({ result }) => result !== 'skip')
    const summary = `${hostname}: ${findings.length - others.length} checks ok${formatCounts(others)}`
    return [summary, ...shown.flatMap((finding) => findingLines(finding, width))].join('\n')
  })
  return paragraphs.join('\n')
}

function formatCounts(findings: readonly Finding[]): string {
  const counts = (['skip', 'warn', 'fail'] as const).map((result) => ({
    result,
    count: findings.filter((finding) => finding.result === result).length,
  }))
  return counts.map(({ result, count }) => (count === 0 ? '' : `, ${count} ${result}`)).join('')
}

function findingLines({ check, result, measured, fix }: Finding, width: number): readonly string[] {
  const start = `  ${result.padEnd(4)}  ${check.padEnd(width)}  `
  return [start + measured, ...(fix === '' ? [] : [' '.repeat(start.length) + fix])]
}

/** Formats the differences as a table, with the daemon's warnings. */
export function formatDiff({ problem, warnings, repaired, differences }: NetworkDiffResponse): string {
  if (problem !== '') return `Overlay networks do not work on this node: ${problem}`
  const lines =
    differences.length === 0
      ? ['No differences.']
      : formatTable([['NETWORK', 'DIFFERENCE'], ...differences.map(({ network, what }) => [network, what])])
  return [
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...lines,
    `Repaired since the daemon started: ${repaired}`,
  ].join('\n')
}
