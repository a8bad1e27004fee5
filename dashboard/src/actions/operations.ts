import { argv } from '../../../src/model/text/shell.js'
import { call } from '../api/http.js'
import type { OperationResponse } from '../api/types.js'
import type { Action } from '../parts/dialog.js'
import { navigate } from '../router.js'

/** Starts an operation, and opens the page that shows its progress. */
export async function startAndWatch(request: Promise<unknown>): Promise<void> {
  await request
  navigate('/ui/operations')
}

export function cancelOperation({ id, kind, subject }: OperationResponse): Action {
  return {
    title: `Cancel the operation ${kind} of ${subject}`,
    verb: 'Undo it',
    isDangerous: true,
    preview: () => ({ notes: ['Undoes the work that is under way. Moves and sets that are done stay.'] }),
    command: () => argv('skep operation cancel', id),
    run: () => call('POST /skep/v1/operations/{id}/cancel', { id }),
    done: 'The operation is cancelled.',
  }
}
