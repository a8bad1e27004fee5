import type { Disk, Resources, ResourceUsage } from '../api/usage.js'
import { formatBytes, formatCpus } from '../model/format.js'
import type { Column } from './table.js'

interface MeterProps {
  readonly of: ResourceUsage | undefined
  readonly text: (amount: number) => string
  /** Names the reservation only in the tooltip. */
  readonly isBrief: boolean
}

const nearlyFull = 0.9

/** Shows the used amount as a bar that ends at the limit. A line marks the reservation. */
function Meter({ of, text, isBrief }: MeterProps) {
  if (of === undefined) return null
  const { used, reserved, limit } = of
  const end = limit ?? Math.max(used ?? 0, reserved)
  const percent = (amount: number) => `${Math.min(100, (100 * amount) / end)}%`
  const reservation = reserved > 0 ? `${text(reserved)} reserved` : undefined
  return (
    <span class="meter" title={reservation}>
      {used === undefined ? '–' : text(used)}
      <span class="quiet">
        {limit !== undefined && ` of ${text(limit)}`}
        {reservation !== undefined && !isBrief && ` · ${reservation}`}
      </span>
      {(limit !== undefined || reserved > 0) && (
        <span aria-hidden class="scale">
          <span
            class={(used ?? 0) > nearlyFull * (limit ?? Infinity) ? 'full' : ''}
            style={{ width: percent(used ?? 0) }}
          />
          {reserved > 0 && <i style={{ left: percent(reserved) }} />}
        </span>
      )}
    </span>
  )
}

export function DiskMeter({ disk }: { readonly disk: Disk | undefined }) {
  if (disk === undefined) return null
  const share = 1 - disk.freeBytes / disk.totalBytes
  return (
    <span class="meter" title={`of ${formatBytes(disk.totalBytes)}`}>
      {formatBytes(disk.freeBytes)} <span class="quiet">free</span>
      <span aria-hidden class="scale">
        <span class={share > nearlyFull ? 'full' : ''} style={{ width: `${100 * share}%` }} />
      </span>
    </span>
  )
}

/** The columns for CPUs and memory. */
export function listUsageColumns<T>(
  usageOf: (row: T) => Resources | undefined,
  { isBrief = false } = {},
): readonly Column<T>[] {
  return [
    {
      title: 'CPUs',
      kind: 'usage',
      cell: (row) => <Meter of={usageOf(row)?.nanoCpus} text={formatCpus} isBrief={isBrief} />,
    },
    {
      title: 'Memory',
      kind: 'usage',
      cell: (row) => <Meter of={usageOf(row)?.memoryBytes} text={formatBytes} isBrief={isBrief} />,
    },
  ]
}
