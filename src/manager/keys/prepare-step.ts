import { errorText, SwarmError } from '../../model/errors.js'
import { getHostname } from '../../model/objects.js'
import { dataKeyCall } from '../../wire/calls/data-key-call.js'
import type { CalleeOf } from '../../wire/rpc/index.js'
import type { KeySource } from './inventory.js'
import type { RotationRequest } from './key-state.js'
import { listNodesWithState } from './own-keys.js'

type PreparingManager = KeySource & { readonly nodeId: string; readonly getCallee: CalleeOf }

/** Does the work that must precede the write of a rotation's step. @throws {SwarmError} */
export async function prepareRotationStep(
  manager: PreparingManager,
  request: RotationRequest,
): Promise<void> {
  const { view, parts, nodeId, getCallee } = manager
  if (request.step === 'managers') await replaceDataKeys(manager)
  for (const part of parts) await part.prepareKeys?.(view, request, getCallee(nodeId))
}

/**
 * Has each manager replace the key that encrypts its database. The managers take turns, because each rewrites its whole
 * database.
 */
async function replaceDataKeys({ view, getCallee }: PreparingManager): Promise<void> {
  for (const node of listNodesWithState(view)) {
    await getCallee(node.id)
      .call(dataKeyCall, null, { purpose: 'skep keys rotate' })
      .catch((cause: unknown) => {
        const text = `manager ${getHostname(node)} has not replaced its data key: ${errorText(cause)}`
        throw new SwarmError('Unavailable', text, { cause })
      })
  }
}
