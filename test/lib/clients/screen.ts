// Runs a command on a real terminal, and reads its screen with the emulator that the dashboard uses.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { IBufferCell, Terminal } from '@xterm/xterm'
import { startVariables } from '../cluster/programs.js'
import type { Machine } from '../hosts/machine.js'

// Node cannot find the named exports of this package.
const xterm = createRequire(import.meta.url)('@xterm/xterm') as { readonly Terminal: typeof Terminal }

/** Neighbouring characters with one style, such as `green`, `dim` or ''. */
export interface Run {
  readonly column: number
  readonly style: string
  text: string
}

export interface Frame {
  /** The time since the command began. */
  readonly atMs: number
  readonly rows: readonly (readonly Run[])[]
}

/** Runs a line of a shell. @returns its exit code, the screen after each write, and the text of the last screen. */
export async function onTerminal(line: string, columns: number, machine?: Pick<Machine, 'wrap'>) {
  const terminal = new xterm.Terminal({ cols: columns, rows: 24 })
  const args = ['-qec', `stty cols ${columns} rows ${terminal.rows}; ${line}`, '/dev/null']
  const env = { ...startVariables, PATH: process.env['PATH'], SHELL: '/bin/sh', TERM: 'xterm' }
  const startMs = performance.now()
  const child = machine ? spawn(...machine.wrap('script', ...args), { env }) : spawn('script', args, { env })
  const closed = once(child, 'close')
  const frames: Frame[] = []
  for await (const data of child.stdout as AsyncIterable<Buffer>) {
    const atMs = performance.now() - startMs
    await new Promise<void>((resolve) => terminal.write(data, resolve))
    frames.push({ atMs, rows: rowsOf(terminal) })
  }
  await closed
  return { code: child.exitCode, frames, text: textOf(frames.at(-1)) }
}

export function textOf(frame: Frame | undefined): string {
  return (frame?.rows ?? []).map((runs) => `${runs.map(({ text }) => text).join('')}\n`).join('')
}

/** Returns the rows above the cursor. */
function rowsOf({ buffer: { active }, cols }: Terminal): Frame['rows'] {
  return Array.from({ length: active.baseY + active.cursorY }, (_, row) => {
    const runs: Run[] = []
    for (let column = 0; column < cols; column++) {
      const cell = active.getLine(row)?.getCell(column)
      if (cell === undefined || cell.getChars() === '') continue
      const [last, style] = [runs.at(-1), styleOf(cell)]
      if (last?.style === style) last.text += cell.getChars()
      else runs.push({ column, style, text: cell.getChars() })
    }
    return runs
  })
}

function styleOf(cell: IBufferCell): string {
  if (cell.isBold()) return 'bold'
  if (cell.isDim()) return 'dim'
  return ['black', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan'][cell.getFgColor()] ?? ''
}
