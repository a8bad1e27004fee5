import type { Programs } from '../../../../src/worker/dataplane/apply/programs.js'

/** Records each command with its input, and responds with the first output whose key the command contains. */
export class ScriptedPrograms implements Programs {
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

/**
 * Returns a line of `conntrack -L` for a connection that is translated to `target`.
 * @param kind the protocol and its state, such as `tcp SYN_SENT` or `udp`.
 */
export function conntrackLine(kind: string, target: string): string {
  const [protocol = '', ...state] = kind.split(' ')
  const start = [protocol.padEnd(8), { tcp: 6, udp: 17, sctp: 132 }[protocol], 118, ...state].join(' ')
  return `${start} src=192.0.2.9 dst=192.0.2.1 sport=5001 dport=80 src=${target} dst=192.0.2.9 sport=80 dport=5001 mark=0\n`
}
