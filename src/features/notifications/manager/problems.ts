// The problems that `skep status` shows when a channel or the heartbeat URL cannot be reached.

import { getCluster } from '../../../model/cluster/cluster-of.js'
import { listChannels } from '../../../model/cluster/notify-url.js'
import { argv } from '../../../model/text/shell.js'
import type { View } from '../../../store/schema.js'
import { problemId, type Problem } from '../../../manager/problems/problem.js'

/** @param index the channel's position. Its URL is no part of the ID, because a hash can give a weak password away. */
export const undeliveredId = (index: number, count: number): string => problemId('notify', index, count)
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
  const problems: Problem[] = []
  for (const [index, { error, count }] of listChannels(getCluster(view)).entries()) {
    if (error === undefined) continue
    problems.push({
      id: undeliveredId(index, count),
      kind: 'notify-failed',
      text: `a notification has not arrived: ${error}`,
      remedies: [
        {
          text: 'Repair the receiver, and try it. Skep repeats the message.',
          command: argv('skep notify test'),
        },
        { text: "Or change the URLs with 'skep label skep.notify=URL'." },
      ],
      services: [],
    })
  }
  return problems
}
