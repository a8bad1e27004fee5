import type { Examination } from '../../routes/schema/types.js'

type Finding = Examination['nodes'][number]['findings'][number]

export function resultOf({ nodes }: Examination): Finding['result'] {
  const results = new Set(nodes.flatMap(({ findings }) => findings.map(({ result }) => result)))
  return (['fail', 'warn'] as const).find((result) => results.has(result)) ?? 'ok'
}

/** Formats the results of `skep doctor`, one paragraph per node. With several nodes, it lists only faults. */
export function examinationText({ nodes }: Examination): string {
  const isLong = nodes.length === 1
  const width = Math.max(...nodes.flatMap(({ findings }) => findings.map(({ check }) => check.length)))
  const paragraphs = nodes.map(({ hostname, findings }) => {
    const others = findings.filter(({ result }) => result !== 'ok')
    const shown = isLong ? findings : others.filter(({ result }) => result !== 'skip')
    const summary = `${hostname}: ${findings.length - others.length} checks ok${countsOf(others)}`
    return [summary, ...shown.flatMap((finding) => findingLines(finding, width))].join('\n')
  })
  return paragraphs.join('\n')
}

function countsOf(findings: readonly Finding[]): string {
  const counts = (['skip', 'warn', 'fail'] as const).map((result) => ({
    result,
    count: findings.filter((one) => one.result === result).length,
  }))
  return counts.map(({ result, count }) => (count === 0 ? '' : `, ${count} ${result}`)).join('')
}

function findingLines({ check, result, measured, fix }: Finding, width: number): readonly string[] {
  const start = `  ${result.padEnd(4)}  ${check.padEnd(width)}  `
  return [start + measured, ...(fix === '' ? [] : [' '.repeat(start.length) + fix])]
}
