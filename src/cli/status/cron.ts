import type { CronState } from '../../routes/schema/cron.js'
import { timeText } from '../change-text.js'
import { table } from '../table.js'

/** Formats a table of the services that are cron jobs, preceded by a blank line. Returns no lines if there are none. */
export function cronLines(
  services: readonly { readonly serviceName: string; readonly cron?: CronState }[],
): readonly string[] {
  const rows = services.flatMap(({ serviceName, cron }) =>
    cron
      ? [[serviceName, `${cron.schedule} (${cron.timezone})`, timeText(cron.nextRunAt), runsText(cron)]]
      : [],
  )
  return rows.length === 0 ? [] : ['', ...table([['CRON JOB', 'SCHEDULE', 'NEXT RUN', 'LAST RUN'], ...rows])]
}

function runsText({ run, lastRun }: CronState): string {
  const last = lastRun === undefined ? 'none' : `${lastRun.result} ${timeText(lastRun.endedAt)}`
  return run === undefined ? last : `${last}; in progress since ${timeText(run.startedAt)}`
}
