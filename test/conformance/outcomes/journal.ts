/** One run of `program.sh`. */
export interface Run {
  /** `SCENE_SERVICE`. */
  readonly service: string
  readonly container: string
  readonly step: number
  /** Its variables, name and files. */
  readonly sees: string
  /** The step that created the data which it found. */
  readonly dataFrom: number | undefined
  readonly startMs: number
  /** A killed program reports no end. */
  endMs?: number
}

/** Collects what the programs report through their engines' logs, so that no outcome rests on Skep's word. */
export class Journal {
  step = 0
  readonly runs: Run[] = []
  readonly #stepsOfData = new Map<string, number>()
  readonly #notes: { readonly scene: string; readonly text: string }[] = []
  readonly #startMs = performance.now()

  /** Takes a line of the engine's `syslog` driver. */
  read(line: string): void {
    const [, container = '', text = ''] = /(\S+)\[\d+\]: (.*)/.exec(line) ?? []
    const [what, service = '', data = '', sees = ''] = text.split('|')
    this.note(container.replace(/^(\w{12}_)?(s\d+).*/, '$2'), `${container}: ${text}`)
    if (what === '@start') {
      if (data !== '' && !this.#stepsOfData.has(data)) this.#stepsOfData.set(data, this.step)
      const dataFrom = this.#stepsOfData.get(data)
      this.runs.push({ service, container, step: this.step, sees, dataFrom, startMs: performance.now() })
    }
    const run = this.lastRunIn(container)
    if (what === '@end' && run !== undefined) run.endMs = performance.now()
  }

  lastRunIn(container: string): Run | undefined {
    return this.runs.findLast((run) => run.container === container)
  }

  note(scene: string, text: string): void {
    this.#notes.push({ scene, text: `[${Math.round((performance.now() - this.#startMs) / 1000)} s] ${text}` })
  }

  /** Returns all that happened in a scene, for the reader of a failure. */
  transcript(scene: string): string {
    return this.#notes.flatMap((note) => (note.scene === scene ? note.text : [])).join('\n')
  }
}
