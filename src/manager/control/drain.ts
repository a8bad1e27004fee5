import { newId } from '../../env/id.js'
import { getHostname } from '../../model/objects.js'
import type { Tx } from '../../store/store.js'
import { createOperation, listRunningOperations, notBegun } from '../operations/operations.js'
import type { ControlContext } from './context.js'
import type { WriteArgs } from './interface.js'
import { findNode } from './lookup.js'

/** Implements `Control.drainNode`. `manager/drain.ts` runs the operation. */
export function drainNode(
  tx: Tx,
  args: WriteArgs<'drainNode'>,
  { env }: ControlContext,
): { readonly id: string } {
  const { movesData, author } = args
  const node = findNode(tx, args.id)
  const { id, drain } = listRunningOperations(tx).find(({ drain }) => drain?.nodeId === node.id) ?? {}
  if (id !== undefined && drain !== undefined) {
    // The running drain looks at the node afresh, because someone may have activated it since.
    tx.update('operations', id, {
      drain: { ...drain, movesData: drain.movesData || movesData },
      status: notBegun,
    })
    return { id }
  }
  return createOperation(tx, {
    id: newId(env),
    kind: 'drain',
    subject: getHostname(node),
    author,
    childIds: [],
    drain: { nodeId: node.id, movesData },
  })
}
