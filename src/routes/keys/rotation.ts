// The work behind the routes of `skep keys`. The client drives a rotation of the swarm's keys with one request for each
// step (see `rotationSteps`).

import { isDue } from '../../manager/control/keys.js'
import { listStoredKeys, planNextStep, type KeySource } from '../../manager/keys/inventory.js'
import type { RotationRequest } from '../../manager/keys/key-state.js'
import { listNodesWithState } from '../../manager/keys/own-keys.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import { errorText, SwarmError } from '../../model/errors.js'
import { getHostname } from '../../model/objects.js'
import { formatTime } from '../../model/text/time.js'
import type { View } from '../../store/schema.js'
import { dataKeyCall } from '../../wire/calls/data-key-call.js'
import type { SwarmBackend } from '../backend.js'
import type { RouteContext } from '../context.js'
import type { KeyList } from '../schema/keys.js'

/** Does the work that must precede the write of a rotation step, if that step is due. @throws {SwarmError} */
export async function prepareStep(
  { env, backend: { swarm } }: RouteContext,
  manager: KeySource,
  request: RotationRequest,
): Promise<void> {
  const { view, parts } = manager
  if (request.step === 'root' || !isDue(manager, request.step, env.nowMs())) return
  if (request.step === 'managers') await replaceDataKeys(swarm, view)
  for (const part of parts)
    await part.prepareKeys?.(view, request, swarm.getCallee(swarm.status().nodeId ?? ''))
}

/**
 * Has each manager replace the key that encrypts its database. The managers take turns, because each rewrites its whole
 * database.
 */
async function replaceDataKeys(swarm: SwarmBackend, view: View): Promise<void> {
  for (const node of listNodesWithState(view)) {
    await swarm
      .getCallee(node.id)
      .call(dataKeyCall, null, { purpose: 'skep keys rotate' })
      .catch((cause: unknown) => {
        const text = `manager ${getHostname(node)} has not replaced its data key: ${errorText(cause)}`
        throw new SwarmError('Unavailable', text, { cause })
      })
  }
}

export function keyList(manager: KeySource, nowMs: number): KeyList {
  const { view } = manager
  const keys = listStoredKeys(manager, nowMs)
  const { keyRotation } = requireCluster(view)
  const { step, waitsFor = [] } = planNextStep(view, keys) ?? {}
  return {
    keys: keys.map(({ kind, names, refusals, remedies, ...key }) => ({
      kind,
      names,
      replacedBy: key.step === undefined ? 'user' : 'skep',
      refusals,
      remedies,
    })),
    ...(keyRotation && {
      rotation: { startedAt: formatTime(keyRotation.startedAtMs), ...(step && { nextStep: step }), waitsFor },
    }),
  }
}
