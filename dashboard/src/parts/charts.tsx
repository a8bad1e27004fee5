import { usage, type Resources, type ResourceUsage } from '../api/usage.js'
import type { Loaded } from '../api/use.js'
import { formatBytes, formatCpus } from '../model/format.js'
import { Chart } from './chart.js'
import { Section } from './layout.js'

interface ChartsProps {
  /** The current values of the node or service that the page has selected. */
  readonly of: Resources | undefined
  readonly limitName: string
}

/** Shows the last hour of CPUs and memory. */
export function Charts({ of, limitName }: ChartsProps) {
  const { nanoCpus = [], memoryBytes = [], stepSeconds = 1 } = usage.value.data?.history ?? {}
  if (of?.memoryBytes.used === undefined && memoryBytes.length === 0) return <UsageWarnings />
  const buildProps = (now: ResourceUsage | undefined) => ({
    stepSeconds,
    current: now?.used,
    lines: [
      { kind: 'reserved', name: 'reserved', amount: now?.reserved ?? 0 },
      { kind: 'limit', name: limitName, amount: now?.limit ?? 0 },
    ].filter(({ amount }) => amount > 0),
  })
  return (
    <Section title="Usage">
      <div class="charts">
        <Chart title="CPUs" values={nanoCpus} text={formatCpus} {...buildProps(of?.nanoCpus)} />
        <Chart title="Memory" values={memoryBytes} text={formatBytes} {...buildProps(of?.memoryBytes)} />
      </div>
      <UsageWarnings />
    </Section>
  )
}

const shownWarnings = 3

export const UsageWarnings = () => <Missing {...usage.value} />

/** Says why values are missing. */
export function Missing({ data, error }: Loaded<{ readonly warnings: readonly string[] }>) {
  const reasons = data?.warnings ?? (error === undefined ? [] : [error])
  if (reasons.length === 0) return null
  return (
    <p class="quiet">
      Values are missing: {reasons.slice(0, shownWarnings).join('; ')}
      {reasons.length > shownWarnings && `; and ${reasons.length - shownWarnings} more`}
    </p>
  )
}
