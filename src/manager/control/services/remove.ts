import { removeRevisions } from '../../releases/revisions.js'
import { rememberService } from '../../data/services.js'
import type { Tx } from '../../../store/store.js'
import { findService } from '../lookup.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { forgetRemovedStack } from '../stack-history.js'

/** Implements `Control.removeService`. Removing a stack's last service also deletes the stack's deployment history. */
export function removeService(tx: Tx, { id: ref }: { readonly id: string }): void {
  const service = findService(tx, ref)
  const stack = getStackName(service)
  deleteService(tx, service.id)
  if (stack !== undefined) forgetRemovedStack(tx, stack)
}

/** Removes a service, its revisions and its crashes inside an existing transaction. Leaves the stack's history unchanged. */
export function deleteService(tx: Tx, id: string): void {
  rememberService(tx, findService(tx, id))
  removeRevisions(tx, id)
  for (const crash of tx.crashes.by('service', id)) tx.remove('crashes', crash.id)
  tx.remove('services', id)
}
