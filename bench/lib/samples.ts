import { median, medianWithRange, type Row } from './table.js'

/** The figures of contenders that do the same work for several rounds. Less is better. */
export class Samples {
  readonly #all: { contender: string; figure: string; value: number }[] = []

  /** Records and prints one sample. The figure's name ends with its unit. */
  note(contender: string, figure: string, value: number): void {
    this.#all.push({ contender, figure, value })
    const round = this.#valuesOf(contender, figure).length
    console.error(`round ${round}, ${contender}: ${figure}: ${digits(value)}`)
  }

  /** Prints a Markdown table of medians and ranges. @returns the medians of the contender `skep`. */
  report(contenders: readonly string[]): readonly Row[] {
    const figures = [...new Set(this.#all.map(({ figure }) => figure))]
    const lines = figures.map((figure) => [
      figure,
      ...contenders.map((contender) => medianWithRange(this.#valuesOf(contender, figure), digits)),
    ])
    for (const cells of [['Work', ...contenders], ['---', ...contenders.map(() => '---')], ...lines])
      console.error(`| ${cells.join(' | ')} |`)
    return figures.map((name) => ({
      name,
      unit: '',
      lessIsBetter: true,
      skepd: median(this.#valuesOf('skep', name)),
    }))
  }

  #valuesOf(contender: string, figure: string): readonly number[] {
    return this.#all.flatMap((one) => (one.figure === figure && one.contender === contender ? one.value : []))
  }
}

const digits = (figure: number) => (Number.isNaN(figure) ? '' : String(Number(figure.toPrecision(3))))
