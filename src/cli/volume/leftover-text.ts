// Formats leftovers for `skep volume ls` and `skep prune`.
import { argv, commandLine } from '../../model/text/shell.js'
import { commandIndent } from '../../model/text/command-marks.js'
import { formatBytes } from '../../model/text/units.js'
import type { PruneResult } from '../../routes/schema/prune.js'
import { formatTable } from '../table.js'
import { formatAge } from '../times.js'

export type LeftoverEntry = NonNullable<PruneResult['leftovers']>[number]

/** @param title the heading of the names. */
export function formatLeftovers(title: string, leftovers: readonly LeftoverEntry[]): string[] {
  if (leftovers.length === 0) return []
  const rows = leftovers.map(({ name, hostname, sizeBytes, leftover }) => [
    name,
    hostname,
    sizeBytes === undefined ? '-' : formatBytes(sizeBytes),
    formatAge(leftover.leftAt),
    leftover.description,
  ])
  return ['', ...formatTable([[title, 'NODE', 'SIZE', 'LEFT', 'ORIGIN'], ...rows])]
}

/** Lists the leftovers that a prune has deleted, and then the others with their reasons. */
export function formatPrunedLeftovers(leftovers: readonly LeftoverEntry[], dryRun: boolean): string[] {
  const deleted = leftovers.filter(({ keptBecause }) => keptBecause === undefined)
  const kept = leftovers.filter(({ keptBecause }) => keptBecause !== undefined)
  return [
    ...formatLeftovers(dryRun ? 'LEFTOVER TO DELETE' : 'DELETED LEFTOVER', deleted),
    ...formatLeftovers('KEPT LEFTOVER', kept),
    ...(kept.length > 0 ? ['', ...kept.flatMap(formatAdvice)] : []),
  ]
}

function formatAdvice({ name, hostname, leftover, keptBecause, mayBeNeeded }: LeftoverEntry): string[] {
  const reason = `${name} on ${hostname} stays, because ${keptBecause}.`
  if (mayBeNeeded === false) return [reason]
  if (name.startsWith('/')) return [`${reason} If you do not need it, delete it there.`]
  const verbs = leftover.origin === 'newer-copy' ? ['forget', 'rm'] : ['rm']
  const commands = verbs.map((verb) => argv(`skep volume ${verb}`, name, { '--node': hostname }))
  return [
    `${reason} If you do not need it:`,
    ...commands.map((command) => commandIndent + commandLine(command)),
  ]
}
