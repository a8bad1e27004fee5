import { argv } from '../../../src/model/shell.js'
import { call } from '../api/http.js'
import type { Deployment } from '../api/types.js'
import { user } from '../api/user.js'
import { callerText } from '../model/users.js'
import type { Action } from '../parts/dialog.js'

/** The daemon refuses the rollback if the stack has changed since its preview. */
export function rollBackStack(name: string, { deployment, state }: Deployment): Action {
  return {
    title: `Roll ${name} back to deployment ${deployment}`,
    verb: 'Roll back',
    preview: async () => {
      const plan = await call('POST /skep/v1/stacks/{id}/rollback/plan', { id: name, query: { deployment } })
      const objects = plan.changes.filter(({ action }) => action !== 'keep')
      if (objects.every(({ action }) => action === 'leave'))
        return { refusal: `${name} already runs as in this deployment.` }
      return {
        basis: plan.basis,
        objects,
        notes: [...plan.volumeNotes, 'The data in volumes does not go back.'],
        warnings: [
          ...(state === 'failed' ? [`Deployment ${deployment} failed the last time.`] : []),
          ...plan.warnings,
          ...plan.unplaced.map(({ serviceName }) => `${serviceName} fits on no node.`),
        ],
      }
    },
    command: () => argv('skep history', name, { '--rollback': String(deployment) }),
    run: (_, { basis = '' }) => {
      const query = { deployment, basis, author: `${callerText(user.name)} (dashboard)` }
      return call('POST /skep/v1/stacks/{id}/rollback', { id: name, query })
    },
    done: `${name} goes back to deployment ${deployment}.`,
  }
}
