// The problems that `skep status` shows when the notification webhook or the heartbeat URL cannot be reached.

import { getCluster } from '../../../model/cluster/cluster-of.js'
import { argv } from '../../../model/text/shell.js'
import type { View } from '../../../store/schema.js'
import { problemId, type Problem } from '../../../manager/problems/problem.js'

export const undeliveredId = (count: number | undefined): string => problemId('notify', count)
export const heartbeatProblemId = problemId('heartbeat')

export function findHeartbeatProblems(view: View): readonly Problem[] {
  const error = getCluster(view)?.heartbeat?.error
  if (error === undefined) return []
  const remedies = [
    { text: "Repair the monitor, or set another URL with 'skep label skep.notify.heartbeat=URL'." },
  ]
  return [
    {
      id: heartbeatProblemId,
      kind: 'notify-failed',
      text: `the heartbeat fails: ${error}`,
      remedies,
      services: [],
    },
  ]
}

export function findDeliveryProblems(view: View): readonly Problem[] {
  const { error, count } = getCluster(view)?.notify ?? {}
  if (error === undefined) return []
  return [
    {
      id: undeliveredId(count),
      kind: 'notify-failed',
      text: `nobody has heard of the latest problems: ${error}`,
      remedies: [
        {
          text: 'Repair the receiver, and try it. Skep repeats the message.',
          command: argv('skep notify test'),
        },
        { text: "Or set another URL with 'skep label skep.notify=URL'." },
      ],
      services: [],
    },
  ]
}
