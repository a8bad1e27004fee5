import { Command } from 'commander'
import type { PruneResult } from '../../routes/schema/prune.js'
import { DaemonClient } from '../../client/daemon-client.js'
import { formatOption, hostOption, nonEmpty } from '../flags.js'
import { pruneText } from './text.js'

export const pruneCommand = new Command('prune')
  .summary('Remove the images that Skep pulled or stored and no service needs')
  .description(
    `Removes old images now, and the stored builds of older revisions. To go back to such a revision, you must build it
again. The current and the previous images of each service and stack stay, and so do volumes, your own images and
containers, and the build cache. On a manager it prunes all nodes, and on a worker only that one.`,
  )
  .option('--dry-run', 'Remove nothing, and list what would be removed')
  .option('--node <NODE>', 'Prune only this node', nonEmpty)
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or what /skep/v1/prune answers'))
  .action(async ({ dryRun, node = '', host, format }) => {
    const query = new URLSearchParams({ node, dryRun: String(dryRun === true) })
    const result = (await new DaemonClient(host).json(
      'POST',
      `/skep/v1/prune?${query.toString()}`,
    )) as PruneResult
    if (format === 'json') console.log(JSON.stringify(result, undefined, 2))
    else if (result.nodes.length > 0) console.log(pruneText(result, dryRun === true))
    for (const error of result.errors) console.error(`skep: ${error}`)
    if (result.errors.length > 0) process.exitCode = 1
  })
