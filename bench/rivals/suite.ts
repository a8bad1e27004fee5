import { needs } from '../../test/lib/needs.js'
import { median, medianWithRange, type Row } from '../lib/table.js'
import { nomad } from './nomad.js'
import { playRound } from './round.js'
import { skep } from './skep.js'
import { swarm } from './swarm.js'

const orchestrators = new Map(Object.entries({ skep, nomad, swarm }))

export const rivalFlags = { rivals: { type: 'string', default: [...orchestrators.keys()].join() } } as const

/**
 * Runs the suite `rivals`. It prints each sample at once, and at the end a Markdown table of medians and ranges.
 * @throws {Error} for an unknown name in `--rivals`, or if the machine lacks a program.
 */
export async function measureRivals(flags: {
  readonly rivals: string
  readonly rounds: string
}): Promise<readonly Row[]> {
  const lacking = needs('cli', 'current-docker', 'nftables', 'conda', 'apt', 'go')
  if (lacking !== false) throw new Error(`the suite rivals ${lacking}`)
  const names = flags.rivals.split(',')
  const turns = names.map((name) => {
    const create = orchestrators.get(name)
    if (create === undefined) throw new Error(`unknown rival "${name}": use ${rivalFlags.rivals.default}`)
    return { name, create }
  })
  const samples: { name: string; figure: string; value: number }[] = []
  for (let round = 1; round <= Number(flags.rounds); round++) {
    for (const { name, create } of turns)
      await playRound(create, (figure, value) => {
        samples.push({ name, figure, value })
        console.error(`round ${round}, ${name}: ${figure}: ${value.toFixed(1)}`)
      })
    turns.push(...turns.splice(0, 1))
  }
  const figures = [...new Set(samples.map(({ figure }) => figure))]
  const valuesOf = (figure: string, name: string) =>
    samples.flatMap((one) => (one.figure === figure && one.name === name ? one.value : []))
  const lines = figures.map((figure) => [
    figure,
    ...names.map((name) => medianWithRange(valuesOf(figure, name), digits)),
  ])
  for (const cells of [['Work', ...names], ['---', ...names.map(() => '---')], ...lines])
    console.error(`| ${cells.join(' | ')} |`)
  return figures.map((name) => ({
    name,
    unit: '',
    lessIsBetter: true,
    skepd: median(valuesOf(name, 'skep')),
  }))
}

const digits = (figure: number) => (Number.isNaN(figure) ? '' : String(Number(figure.toPrecision(3))))
