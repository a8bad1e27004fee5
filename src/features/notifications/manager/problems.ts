import { clusterOf } from '../../../model/cluster-of.js'
import { argv } from '../../../model/shell.js'
import type { View } from '../../../store/schema.js'
import { problemId, type Problem } from '../../../manager/problems/problem.js'

export function notifyProblems(view: View): readonly Problem[] {
  const { error, count } = clusterOf(view)?.notify ?? {}
  if (error === undefined) return []
  return [
    {
      id: problemId('notify', count),
      kind: 'notify-failed',
      text: `nobody has heard of the latest problems: ${error}`,
      advice: [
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
