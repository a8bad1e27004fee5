import { getCluster } from '../../model/cluster/cluster-of.js'
import { argv } from '../../model/text/shell.js'
import type { View } from '../../store/schema.js'
import { problemId, type Problem } from './problem.js'

/** Reports a run of `skep keys rotate` that has begun but not finished, for example because it was interrupted. */
export function findKeyProblems(view: View): readonly Problem[] {
  const rotation = getCluster(view)?.keyRotation
  if (rotation === undefined || rotation.step === 'finish') return []
  return [
    {
      id: problemId('key-rotation', rotation.startedAtMs),
      kind: 'key-rotation',
      text: 'the rotation of the keys has not finished, so some old keys may still work',
      remedies: [
        { text: 'Continue it, unless the command is still running.', command: argv('skep keys rotate') },
      ],
      services: [],
    },
  ]
}
