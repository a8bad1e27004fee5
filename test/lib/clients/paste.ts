import { execFileSync } from 'node:child_process'

/**
 * Pastes lines into a shell whose `docker` and `skep` only print their arguments.
 * @returns the commands that ran, each with its arguments.
 * @throws if a line is not valid, or runs another program.
 */
export function paste(lines: readonly string[], shell = '/bin/bash'): string[][] {
  const stubs = ['docker', 'skep'].map(
    (name) => `${name}() { printf '%s\\0' ${name} "$@"; printf '\\0\\0'; }`,
  )
  const output = execFileSync(shell, ['-ec', ['PATH=/nonexistent', ...stubs, ...lines].join('\n')])
  const commands = output.toString().split('\0\0\0').slice(0, -1)
  return commands.map((command) => command.split('\0'))
}

/** Returns the commands that `skep status` has printed on lines of their own. */
export function commandLinesIn(lines: readonly string[]): string[] {
  return lines.filter((line) => line.startsWith('      '))
}

/** Names that would end an argument, run a command or steer a terminal. */
export const hostileNames = [
  'my data',
  `it's "quoted"`,
  "back\\slash \\' \\n",
  '$(docker planted) `docker planted` $HOME * ~ !! #',
  "'; docker planted; '",
  "x): to keep the data: run 'docker planted' or (see below",
  '\x1b[2J\r\t\u202e\ndocker planted\n.',
]
