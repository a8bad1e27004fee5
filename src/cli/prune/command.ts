import { Command } from 'commander'
import { formatBytes } from '../../model/text/units.js'
import type { PruneResult } from '../../routes/schema/prune.js'
import { call } from '../../routes/call.js'
import { formatOption, hostOption, nonEmpty, printAs } from '../flags.js'
import { setOutcome } from '../outcome.js'
import { formatTable } from '../table.js'
import { connect } from '../target.js'
import { formatPrunedLeftovers } from '../volume/leftover-text.js'
import { adviseOnKeptLeftovers, deleteKeptLeftovers } from './kept-leftovers.js'

export const pruneCommand = new Command('prune')
  .summary('Remove the images and leftover volumes that nothing needs')
  .description(
    `Removes old images now, and the stored builds of older revisions. To go back to such a revision, you must build it
again. The current and the previous images of each service and stack stay, and so do your own images and
containers, and the build cache. Deletes a leftover volume only if it is empty, or if the copy in use has each of its
files, and lists the others. On a manager it prunes all nodes, and on a worker only that node's images.`,
  )
  .option('--dry-run', 'Remove nothing, and list what would be removed')
  .option('--node <NODE>', 'Prune only this node', nonEmpty)
  .option('--volumes', 'Also delete the leftover volumes whose files may be unique, after a question')
  .option('-y, --yes', 'Do not ask')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of /skep/v1/prune'))
  .action(async ({ dryRun = false, node = '', volumes, yes = false, format }) => {
    const client = connect()
    const route = dryRun ? 'POST /skep/v1/prune/plan' : 'POST /skep/v1/prune'
    let result = await call(client, route, { query: { node } })
    printAs(format, result, result.nodes.length > 0 ? pruneText(result, dryRun) : undefined)
    if (volumes) result = await deleteKeptLeftovers(client, result, { dryRun, yes, say: console.log })
    else for (const line of adviseOnKeptLeftovers(result, node)) console.log(line)
    setOutcome(result)
    for (const warning of result.warnings ?? [])
      console.error(`WARNING: some leftovers were not checked: ${warning}`)
    for (const error of result.errors) console.error(`skep: ${error}`)
    if (result.errors.length > 0) process.exitCode = 1
  })

/** Formats a row for each node, and then the images and the leftovers. Digests are cut to 12 digits. */
function pruneText({ nodes, leftovers = [] }: PruneResult, dryRun: boolean): string {
  const header = [
    'NODE',
    'USED',
    'STORED BUILDS',
    'IMAGES',
    'ENDED TASKS',
    dryRun ? 'WOULD FREE' : 'FREED',
    "NOT SKEP'S TO REMOVE",
  ]
  const rows = nodes.map(
    ({ hostname, usedPercent, storedBytes, images, builds, containers, freedBytes, kept }) => [
      hostname,
      usedPercent === undefined ? '-' : `${usedPercent} %`,
      formatBytes(storedBytes),
      String(images.length + builds.length),
      String(containers),
      freedBytes === undefined ? '-' : formatBytes(freedBytes),
      kept === undefined
        ? '-'
        : `volumes ${formatBytes(kept.volumeBytes)}, build cache ${formatBytes(kept.buildCacheBytes)}`,
    ],
  )
  const images = nodes.flatMap(({ hostname, images: names, builds }) =>
    [...names, ...builds.map((digest) => `stored build ${digest}`)].map((name) => [
      hostname,
      name.replace(/(?<=sha256:[0-9a-f]{12}).*/, ''),
    ]),
  )
  const list =
    images.length === 0
      ? []
      : ['', ...formatTable([['NODE', dryRun ? 'WOULD REMOVE' : 'REMOVED'], ...images])]
  return [...formatTable([header, ...rows]), ...list, ...formatPrunedLeftovers(leftovers, dryRun)].join('\n')
}
