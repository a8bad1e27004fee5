import { argv } from '../../model/text/shell.js'
import type { View } from '../../store/schema.js'
import { problemId, type Problem } from './problem.js'

/** Finds the stored operations that can end neither done nor undone. The other kinds have problems of their own. */
export function findOperationProblems(view: View): readonly Problem[] {
  return view.operations.unsorted().flatMap(({ id, kind, subject, stack, status }): Problem | readonly [] => {
    if (status.obstacle === undefined) return []
    const cancel = { text: 'Or cancel it.', command: argv('skep operation cancel', id) }
    return {
      id: problemId('operation', id, status.step),
      kind: 'operation-stuck',
      text: `the operation ${kind} of ${subject} is stuck while ${status.step}: ${status.obstacle}`,
      remedies: [
        { text: 'Remove the cause. It then continues by itself.' },
        ...(status.step === 'undoing' ? [] : [cancel]),
      ],
      services: stack === undefined ? [] : view.services.by('stack', stack).map(({ spec }) => spec.Name),
    }
  })
}
