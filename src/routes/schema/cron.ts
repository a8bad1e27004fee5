import { runResults } from '../../model/services/cron.js'
import { flag, int64, text, type Spec } from '../../model/spec/schema.js'
import { serviceId } from './objects.js'
import { operation } from './operation.js'
import { openEnum, optional, responseStruct, time } from './response.js'

const iteration = int64('Number of the run, and `JobIteration` of its tasks.')
const startedAt = time('When the run started.')

const CronRunSchema = responseStruct('CronRun', { iteration, startedAt }, 'The run that is in progress.')

const EndedRunSchema = responseStruct(
  'CronEndedRun',
  {
    iteration,
    startedAt,
    endedAt: time('When the run ended.'),
    result: openEnum(runResults, 'How the run ended. `replaced`: a newer run stopped it.'),
    exitCode: optional(int64('0, or the exit code of the container that failed. Absent if there is none.')),
    error: optional(text('Why the run did not succeed.')),
  },
  'The last run that has ended.',
)

export const CronStateSchema = responseStruct(
  'CronState',
  {
    schedule: text('The label `skep.cron`.'),
    timezone: text('The time zone of the schedule.'),
    nextRunAt: time('The next scheduled time.'),
    run: optional(CronRunSchema),
    lastRun: optional(EndedRunSchema),
  },
  'The schedule and the runs of a job with the label `skep.cron`.',
)

export type CronState = Spec<typeof CronStateSchema>

export const ServiceRunResultSchema = responseStruct(
  'ServiceRunResult',
  { serviceId, iteration },
  'A run that has started.',
)

export const cronOperations = {
  run: operation({
    route: 'POST /skep/v1/services/{id}/run',
    role: 'deploy',
    id: 'ServiceRun',
    stability: 'experimental',
    summary: 'Run a cron job now',
    description:
      'Starts a run of a job with the label `skep.cron`. `ServiceHistory` shows its result. During another run, the ' +
      'call fails with 409, unless it has `replace`, or the job has the label `skep.cron.overlap=replace`.',
    query: { replace: flag('Stops a run that is in progress, whatever the labels say.') },
    responses: { 200: { description: 'The run has started.', schema: ServiceRunResultSchema } },
    errors: [409],
  }),
}
