import { pressureText } from '../../../model/disk.js'
import type { Filter } from './filter.js'

/** Keeps new tasks away from a node that is short of room, except global ones and those that need it (`fullHomes`). */
export const disk: Filter = {
  name: 'disk',
  dependsOn: 'node',
  concerns: ({ isGlobal }) => !isGlobal,
  passes: ({ node }, { fullHomes }) => node.diskPressure === undefined || fullHomes.includes(node.id),
  key: ({ fullHomes }) => fullHomes,
  summary: (nodes) => `disk almost full on ${nodes}`,
  explain: ({ node }) => (node.diskPressure === undefined ? [] : [pressureText(node.diskPressure)]),
}
