// `skep prune --volumes`: deletes the leftovers that a prune has kept only because their files may be unique.
import { errorText } from '../../model/errors.js'
import { commandIndent } from '../../model/text/command-marks.js'
import { argv, commandLine } from '../../model/text/shell.js'
import { formatCount } from '../../model/text/units.js'
import { call, type Api } from '../../routes/call.js'
import type { PruneResult } from '../../routes/schema/prune.js'
import { agrees } from '../ask.js'
import { formatLeftovers, type LeftoverEntry } from '../volume/leftover-text.js'

interface DeletionOptions {
  readonly dryRun: boolean
  readonly yes: boolean
  readonly say: (text: string) => unknown
}

const listUnneeded = ({ leftovers = [] }: PruneResult): readonly LeftoverEntry[] =>
  leftovers.filter(({ mayBeNeeded }) => mayBeNeeded === false)

/** @param node the value of `--node`, or the empty string. */
export function adviseOnKeptLeftovers(result: PruneResult, node: string): readonly string[] {
  const { length } = listUnneeded(result)
  if (length === 0) return []
  const command = argv('skep prune --volumes', node === '' ? {} : { '--node': node })
  return [
    `\nTo delete ${formatCount(length, 'leftover')} whose files may be unique:`,
    commandIndent + commandLine(command),
  ]
}

/**
 * Lists those leftovers, asks, and deletes exactly them.
 * @returns the result of the prune, with these deletions and their errors.
 * @throws {Error} if there is no terminal to ask on.
 */
export async function deleteKeptLeftovers(
  client: Api,
  result: PruneResult,
  { dryRun, yes, say }: DeletionOptions,
): Promise<PruneResult> {
  const unneeded = listUnneeded(result)
  if (unneeded.length === 0) return result
  say(formatLeftovers('TO DELETE WITH --volumes', unneeded).join('\n'))
  if (!dryRun && !yes && !(await agrees('Their files may exist nowhere else. Delete them forever?')))
    return { ...result, errors: [...result.errors, 'cancelled; these leftovers stay'] }

  const errors = [...result.errors]
  const leftovers: LeftoverEntry[] = []
  for (const row of result.leftovers ?? []) {
    const { keptBecause: _reason, mayBeNeeded: _need, ...deleted } = row
    leftovers.push(unneeded.includes(row) && (dryRun || (await tryToDelete(row))) ? deleted : row)
  }
  return { ...result, leftovers, errors }

  async function tryToDelete({ name, nodeId, hostname }: LeftoverEntry): Promise<boolean> {
    try {
      await call(client, 'DELETE /skep/v1/volumes/{id}', { id: name, query: { node: nodeId } })
    } catch (error) {
      errors.push(errorText(error))
      return false
    }
    say(`Deleted ${name} on ${hostname}.`)
    return true
  }
}
