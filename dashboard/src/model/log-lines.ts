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

/** Parses log lines, which start with their time and origin: `2026-… com.docker.swarm.node.id=…,…task.id=… text`. */
export function parseLogLines(content: string, isError: boolean): readonly LogLine[] {
  return content
    .replace(/\r?\n$/, '')
    .split(/\r?\n/)
    .map((line) => {
      const [, time = '', taskId = '', text = line] =
        /^(\S+) \S*com\.docker\.swarm\.task\.id=(\w+)\S* ?(.*)$/s.exec(line) ?? []
      return { time, taskId, isError, text: printableLines(text.replace(escapes, '').replaceAll('\r', ' ')) }
    })
}
