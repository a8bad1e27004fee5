import type { CommandRunner } from '../../../../src/worker/dataplane/apply/command-runner.js'

/** Records each command with its input, and responds with the first output whose key the command contains. */
export class ScriptedPrograms implements CommandRunner {
  readonly outputs: Record<string, string | Error>
  readonly #calls: string[] = []

  constructor(outputs: Record<string, string | Error> = {}) {
    this.outputs = outputs
  }

  run(program: string, args: readonly string[], input = ''): Promise<string> {
    const call = `${[program, ...args].join(' ')}\n${input}`.trimEnd()
    this.#calls.push(call)
    const [, output = ''] = Object.entries(this.outputs).find(([key]) => call.includes(key)) ?? []
    return output instanceof Error ? Promise.reject(output) : Promise.resolve(output)
  }

  /** Returns the matching commands since the last call. */
  take(pattern = /^/): readonly string[] {
    return this.#calls.splice(0).filter((call) => pattern.test(call))
  }
}
