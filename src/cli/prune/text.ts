import { byteText } from '../../model/units.js'
import type { PruneResult } from '../../routes/schema/prune.js'
import { table } from '../table.js'

/** Formats a row for each node, and then the images. Digests are cut to 12 digits. */
export function pruneText({ nodes }: PruneResult, dryRun: boolean): string {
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
      byteText(storedBytes),
      String(images.length + builds.length),
      String(containers),
      freedBytes === undefined ? '-' : byteText(freedBytes),
      kept === undefined
        ? '-'
        : `volumes ${byteText(kept.volumeBytes)}, build cache ${byteText(kept.buildCacheBytes)}`,
    ],
  )
  const images = nodes.flatMap(({ hostname, images: names, builds }) =>
    [...names, ...builds.map((digest) => `stored build ${digest}`)].map((name) => [
      hostname,
      name.replace(/(?<=sha256:[0-9a-f]{12}).*/, ''),
    ]),
  )
  const list =
    images.length === 0 ? [] : ['', ...table([['NODE', dryRun ? 'WOULD REMOVE' : 'REMOVED'], ...images])]
  return [...table([header, ...rows]), ...list].join('\n')
}
