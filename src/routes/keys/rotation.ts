// The work behind the routes of `skep keys`.

import { isDue } from '../../manager/control/keys.js'
import { listStoredKeys, planNextStep, type KeySource } from '../../manager/keys/inventory.js'
import type { RotationRequest } from '../../manager/keys/key-state.js'
import { prepareRotationStep } from '../../manager/keys/prepare-step.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import { operationsFeature, requireFeature } from '../../model/cluster/cluster-version.js'
import { formatTime } from '../../model/text/time.js'
import type { RouteContext } from '../context.js'
import type { KeyList } from '../schema/keys.js'

/** Does the work that must precede the write of a rotation step, if that step is due. @throws {SwarmError} */
export async function prepareStep(
  { env, backend: { swarm } }: RouteContext,
  { view, parts }: KeySource,
  request: RotationRequest,
): Promise<void> {
  // An older leader would not take its steps.
  if (request.step === 'root') return requireFeature(view, operationsFeature)
  if (!isDue({ view, parts }, request.step, env.nowMs())) return
  const getCallee = (id: string) => swarm.getCallee(id)
  await prepareRotationStep({ view, parts, nodeId: swarm.status().nodeId ?? '', getCallee }, request)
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
      rotation: {
        startedAt: formatTime(keyRotation.startedAtMs),
        ...(step && { nextStep: step }),
        waitsFor: keyRotation.obstacle === undefined ? waitsFor : [...waitsFor, keyRotation.obstacle],
      },
    }),
  }
}
