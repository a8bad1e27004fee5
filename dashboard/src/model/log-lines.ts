import { printableLines } from '../../../src/model/text/printable.js'

export interface LogLine {
  /** The timestamp has nine fractional digits, so that it sorts correctly as a string. */
  readonly time: string
  readonly taskId: string
  readonly isError: boolean
  readonly text: string
}

// oxlint-disable-next-line no-control-regex -- colours, cursor movements, titles and links of terminals.
const escapes = /\u001b(\[[0-9;?]*[A-Za-z]|\][^\u0007\u001b]*(\u0007|\u001b\\))/g

/** Removes the escape sequences and control characters of a line. */
export const cleanLine = (text: string): string =>
  printableLines(text.replace(escapes, '').replaceAll(/[\r\n]/g, ' '))

/** The most characters that the page shows of a line, because a browser takes seconds to lay out megabytes. */
const shownLength = 1000

/** Splits a line around the first occurrence of `wanted`, and shortens it to the part near that place. */
export function clipLine(line: string, wanted = '') {
  const found = wanted === '' ? -1 : line.toLowerCase().indexOf(wanted.toLowerCase())
  const at = Math.max(0, found)
  const matchEnd = found < 0 ? 0 : at + wanted.length
  const start = matchEnd <= shownLength ? 0 : at - shownLength / 2
  const end = start + shownLength
  return {
    before: (start > 0 ? '…' : '') + line.slice(start, at),
    match: line.slice(at, matchEnd),
    after: line.slice(matchEnd, end) + (line.length > end ? '…' : ''),
  }
}

/** Parses log lines, which start with their time and origin: `2026-… com.docker.swarm.node.id=…,…task.id=… text`. */
export function parseLogLines(content: string, isError: boolean): readonly LogLine[] {
  return content
    .replace(/\r?\n$/, '')
    .split(/\r?\n/)
    .map((line) => {
      const [, time = '', taskId = '', text = line] =
        /^(\S+) \S*com\.docker\.swarm\.task\.id=(\w+)\S* ?(.*)$/s.exec(line) ?? []
      return { time, taskId, isError, text: cleanLine(text) }
    })
}
