// `skep volume restore`: replaces the files of volumes and bind mounts with those from a backup.

import { Command, Option } from 'commander'
import { call } from '../../../routes/call.js'
import type { RestorePlan } from '../../../routes/schema/backups.js'
import { mustKnowNodes, shortPaths } from '../../../cli/names/index.js'
import { setOutcome } from '../../../cli/outcome.js'
import { timeOrDay } from '../../../cli/times.js'
import { volumeCommand } from '../../../cli/volume/command.js'
import { followRecoveries } from '../../../cli/volume/recovery.js'
import { askToRerun, followLostRestore } from '../../../cli/volume/restore-lost.js'
import { restoreParts, type RestorePart, type RestoreSettings } from './restore-set.js'
import { type DaemonClient, tolerating } from '../../../client/daemon-client.js'
import { findSavedData } from './saved-data.js'
import { connect } from '../../../cli/target.js'

export const restoreVolumesCommand = new Command('restore')
  .summary('Restore volumes from their backup')
  .description(
    `Fetches and verifies the files, stops the tasks, and starts them on these files. The replaced files stay under another
name. A service or a stack stands for all its data. Skep restores backups that belong together,
all or none, even if this command ends.`,
  )
  .argument('[VOLUME|SERVICE|STACK...]')
  .option(
    '--at <TIME>',
    'The newest backup until a time, the end of a day in UTC, or an age such as 24h',
    (text) => timeOrDay(text),
    '',
  )
  .option(
    '--node <NODE>',
    'The node that gets the files (default: the one that had them, unless it is gone)',
    '',
  )
  .option('--as <NAME>', 'Restore into this new volume or path, and stop nothing', '')
  .option('--replica <REPLICA>', 'The replica, such as db.2, if several have their own copy', '')
  .option('--replace', 'Restore lost data even if a node still has files of it')
  .addOption(
    new Option('--lost', 'Restore all data that was lost with its node').conflicts(['as', 'replica']),
  )
  .action(async (names, { lost = false, ...flags }, command) => {
    if (lost === names.length > 0) command.error('error: name either volumes or --lost')
    const options = { ...volumeCommand.opts(), ...flags }
    const api = connect()
    await mustKnowNodes(api, options.node)
    process.exitCode = await (lost ? restoreLost(api, options) : restoreNamed(api, names, options))
  })

/** The list of backups does not know about deleted volumes, so this message must not claim that no data is lost. */
const nothingRestored = `Nothing was restored, because no service has its data on a lost node.
'skep volume ls' also shows deleted volumes. To restore one, run 'skep volume restore NAME'.`

interface RestoreOptions {
  readonly at: string
  readonly node: string
  readonly as: string
  readonly replica: string
  readonly replace?: boolean
}

/** Restores the named data as one set. @returns the exit code. */
async function restoreNamed(
  api: DaemonClient,
  wanted: readonly string[],
  options: RestoreOptions,
): Promise<number> {
  const { groups, replica } = await findSavedData(api, wanted, options.replica)
  const short = await shortPaths(api)
  if (groups.length > 1 && options.as + options.replica !== '')
    throw new Error(
      `--as and --replica need the data of one replica: choose among ${groups.flat().map(short).join(', ')}`,
    )
  const parts = groups.map((volumes) => ({ volumes, replica }))
  const { at, node, as, replace } = options
  const settings = { at, node, as, replace }
  const rerunsJobs =
    process.stdin.isTTY && as === '' && (await askToRerun(await planParts(api, parts, settings)))
  const moveIds = await restoreParts(api, parts, { ...settings, rerunsJobs })
  return moveIds === undefined ? 1 : followRecoveries(api, moveIds)
}

async function planParts(api: DaemonClient, wanted: readonly RestorePart[], settings: RestoreSettings) {
  const set = { json: { parts: wanted, at: settings.at } }
  const parts = wanted.length > 1 ? (await call(api, 'POST /skep/v1/backups/set/plan', set)).parts : wanted
  const plans: RestorePlan[] = []
  for (const part of parts) {
    // The dry run fails with 409 if a restore is already running. The real request then follows that restore, or
    // explains the conflict.
    const json = { ...settings, ...part }
    const plan = await tolerating([409], call(api, 'POST /skep/v1/backups/restore-volumes/plan', { json }))
    if (plan !== undefined) plans.push(plan)
  }
  return plans
}

/** Restores all data that was lost with its node, stack by stack. @returns the exit code. */
export async function restoreLost(api: DaemonClient, options: RestoreOptions): Promise<number> {
  const { at, node, replace = false } = options
  const json = { at, node, replace }
  const plan = process.stdin.isTTY
    ? await call(api, 'POST /skep/v1/backups/restore-lost/plan', { json })
    : undefined
  const rerunsJobs = await askToRerun(plan?.restores ?? [])
  const started = await call(api, 'POST /skep/v1/backups/restore-lost', { json: { ...json, rerunsJobs } })
  setOutcome(started)
  const { operation, moveIds } = await followLostRestore(api, started.operationId)
  setOutcome(operation)
  if (operation.state !== 'done') return 1
  if (moveIds.length === 0) console.error(nothingRestored)
  return followRecoveries(api, moveIds)
}
