import type { RecentRun } from '../../model/services/cron.js'
import { formatTime } from '../../model/text/time.js'
import type { Run } from '../schema/runs.js'

export function describeRun({
  startedAtMs,
  endedAtMs,
  ...rest
}: Omit<RecentRun, 'result'> & Pick<Run, 'result'>): Run {
  return {
    ...rest,
    startedAt: formatTime(startedAtMs),
    ...(endedAtMs !== undefined && { endedAt: formatTime(endedAtMs) }),
  }
}
