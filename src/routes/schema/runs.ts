import { runResults } from '../../model/services/cron.js'
import { int64, list, text, type Spec } from '../../model/spec/schema.js'
import { openEnum, optional, responseStruct, time } from './response.js'

export const RunSchema = responseStruct(
  'Run',
  {
    result: openEnum(
      ['running', ...runResults, 'skipped'],
      'How the run ended. `replaced`: a newer run stopped it. `skipped`: it was due, but did not start.',
    ),
    startedAt: time('When the run started. For a skipped run, when it was due.'),
    endedAt: optional(time('When the run ended. Absent if it is running, or was skipped.')),
    iteration: optional(int64('For a cron job, number of the run, and `JobIteration` of its tasks.')),
    exitCode: optional(int64('For a cron job, 0 or the exit code of the container that failed.')),
    error: optional(text('Why the run did not succeed. For a backup, only administrators see the reason.')),
    lastLines: optional(
      list(
        text('A line, without control characters.'),
        'For a backup whose `skep.backup.before` has failed, the end of its error output. Only for administrators.',
      ),
    ),
  },
  'A recent run of a cron job or of a backup.',
)

export type Run = Spec<typeof RunSchema>
