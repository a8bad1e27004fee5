import { needs } from '../../test/lib/needs.js'
import { Samples } from '../lib/samples.js'
import type { Row } from '../lib/table.js'
import { deployments } from './deployments.js'
import { faults } from './faults.js'
import { columns, type SceneGroup } from './scenes.js'

const groups: readonly SceneGroup[] = [deployments, faults]
const allScenes = groups.flatMap(({ scenes }) => scenes)

export const downtimeFlags = { scenes: { type: 'string', default: allScenes.join() } } as const

/**
 * Runs the suite `downtime`. It prints each sample at once, and at the end a Markdown table of medians and ranges.
 * @throws {Error} for an unknown name in `--scenes`, or if the machine lacks a program.
 */
export async function measureDowntime(flags: {
  readonly scenes: string
  readonly rounds: string
}): Promise<readonly Row[]> {
  const lacking = needs('cli', 'engine', 'nftables', 'conda', 'go')
  if (lacking !== false) throw new Error(`the suite downtime ${lacking}`)
  const chosen = flags.scenes.split(',')
  const unknown = chosen.find((name) => !allScenes.includes(name))
  if (unknown !== undefined) throw new Error(`unknown scene "${unknown}": use ${allScenes.join()}`)
  const samples = new Samples()
  for (const group of groups) {
    const scenes = group.scenes.filter((name) => chosen.includes(name))
    if (scenes.length > 0)
      await group.play({ scenes, rounds: Number(flags.rounds), note: samples.note.bind(samples) })
  }
  return samples.report(columns)
}
