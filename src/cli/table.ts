import { escapedLine } from '../model/text/printable.js'
import { getTerminalWidth } from './output.js'
import { alignColumns } from './wrap.js'

/**
 * Formats rows as the lines of a table, which must be printed in one write. For a terminal, the cells are only
 * separated by tabs, and `output.ts` aligns them later. It may first add flags to commands in the cells, and it then
 * fits the columns to the terminal's width.
 */
export function formatTable(cells: readonly (readonly string[])[]): readonly string[] {
  const rows = cells.map((row) => row.map(escapedLine))
  if (getTerminalWidth(process.stdout) === undefined) return alignColumns(rows)
  return rows.map((row) => row.join('\t'))
}
