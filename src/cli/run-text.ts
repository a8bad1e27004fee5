import { formatDuration, second } from '../model/text/duration.js'
import { parseTime } from '../model/text/time.js'
import type { Run } from '../routes/schema/runs.js'
import { timeText } from './times.js'

export const runHeadings = ['STARTED', 'TOOK', 'RESULT']

/** Returns the cells below `runHeadings` for a run of a cron job or of a backup. */
export function formatRunCells({ startedAt, endedAt, result, error }: Run): readonly string[] {
  const tookMs = (parseTime(endedAt ?? '') ?? 0) - (parseTime(startedAt) ?? 0)
  const took = endedAt === undefined ? '-' : formatDuration(Math.max(0, Math.round(tookMs / 1000)) * second)
  return [timeText(startedAt), took, error === undefined ? result : `${result}: ${error}`]
}
