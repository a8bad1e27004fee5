import { readFileSync } from 'node:fs'
import { isIPv6 } from 'node:net'
import { groupBy } from '../../../../src/env/group-by.js'
import { hasArrived, type Probe } from './probes.js'

/** The values of a cell in the threat model's isolation table, from most closed to most open. */
const levels = ['no', 'forged', 'NET_RAW', 'yes']

/** The isolation level of each cell, keyed by `sender -> target`. */
export type Table = ReadonlyMap<string, string>

export const cellOf = ({ sender, target }: Pick<Probe, 'sender' | 'target'>): string =>
  `${sender} -> ${target}`

export function documentedTable(): Table {
  const text =
    /^\| Target \|.*?\n\n/ms.exec(readFileSync('docs/contributing/threat-model.md', 'utf8'))?.[0] ?? ''
  const [[, ...senders] = [], , ...rows] = text
    .trim()
    .split('\n')
    .map((line) => line.slice(2, -2).split(' | '))
  return new Map(
    rows.flatMap(([target = '', ...words]) =>
      senders.map((sender, at) => [cellOf({ sender, target }), words[at] ?? ''] as const),
    ),
  )
}

/**
 * @param measure with `any`, one delivered packet makes a cell open. With `all`, both transports and both IP families
 * must get through.
 */
export function measuredTable(probes: readonly Probe[], measure: 'any' | 'all'): Table {
  const variantOf = ({ transport, destination }: Probe) => `${transport} ${isIPv6(destination.address)}`
  return new Map(
    [...groupBy(probes, cellOf)].map(([cell, all]) => {
      const found = [...groupBy(all, variantOf).values()].map(highestLevel)
      return [cell, levels[measure === 'any' ? Math.max(...found) : Math.min(...found)] ?? '']
    }),
  )
}

function highestLevel(probes: readonly Probe[]): number {
  const arrived = probes.filter(hasArrived)
  if (arrived.length === 0) return levels.indexOf('no')
  if (arrived.every(({ isForged }) => isForged)) return levels.indexOf('forged')
  return levels.indexOf(arrived.every(({ hasNetRaw }) => hasNetRaw) ? 'NET_RAW' : 'yes')
}

/** Returns the cells that are in both tables and are more open in the first. */
export function moreOpen(table: Table, than: Table): readonly string[] {
  return [...table].flatMap(([cell, word]) => {
    const other = than.get(cell)
    const isMoreOpen = other !== undefined && levels.indexOf(word) > levels.indexOf(other)
    return isMoreOpen ? `${cell}: ${word} instead of ${other}` : []
  })
}
