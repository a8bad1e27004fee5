import { needs } from '../../test/lib/needs.js'
import { Samples } from '../lib/samples.js'
import type { Row } from '../lib/table.js'
import { nomad } from './nomad.js'
import { parts, playPart } from './round.js'
import { skep } from './skep.js'
import { swarm } from './swarm.js'

const orchestrators = new Map(Object.entries({ skep, nomad, swarm }))

export const rivalFlags = {
  rivals: { type: 'string', default: [...orchestrators.keys()].join() },
  'only-database': { type: 'boolean', default: false },
} as const

/**
 * Runs the suite `rivals`. It prints each sample at once, and at the end a Markdown table of medians and ranges.
 * @throws {Error} for an unknown name in `--rivals`, or if the machine lacks a program.
 */
export async function measureRivals(flags: {
  readonly rivals: string
  readonly 'only-database': boolean
  readonly rounds: string
}): Promise<readonly Row[]> {
  const lacking = needs('cli', 'engine', 'nftables', 'conda', 'apt', 'go')
  if (lacking !== false) throw new Error(`the suite rivals ${lacking}`)
  const names = flags.rivals.split(',')
  const turns = names.map((name) => {
    const create = orchestrators.get(name)
    if (create === undefined) throw new Error(`unknown rival "${name}": use ${rivalFlags.rivals.default}`)
    return { name, create }
  })
  const samples = new Samples()
  for (let round = 1; round <= Number(flags.rounds); round++) {
    for (const { name, create } of turns)
      for (const part of flags['only-database'] ? [parts.database] : [parts.site, parts.database])
        await playPart(part, create, (figure, value) => samples.note(name, figure, value))
    turns.push(...turns.splice(0, 1))
  }
  return samples.report(names)
}
