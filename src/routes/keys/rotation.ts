import { posix } from 'node:path'
import { isDue, rekeyedTarget } from '../../manager/control/keys.js'
import { heldKeys, nextStep } from '../../manager/keys/inventory.js'
import { stateHolders } from '../../manager/keys/own-keys.js'
import { accessTo, swarmRepository } from '../../model/backups.js'
import { existingCluster } from '../../model/cluster-of.js'
import { errorText, SwarmError } from '../../model/errors.js'
import type { RotationStep } from '../../model/key-rotation.js'
import { hostnameOf } from '../../model/objects.js'
import { formatTime } from '../../model/time.js'
import type { View } from '../../store/schema.js'
import { backupCalls } from '../../features/backups/calls.js'
import { dataKeyCall } from '../../wire/calls/data-key-call.js'
import type { SwarmBackend } from '../backend.js'
import type { RouteContext } from '../context.js'
import type { KeyList } from '../schema/keys.js'

/** Does the part of a step that comes before its write, if that step is due. @throws {SwarmError} */
export async function prepareStep(
  { env, backend: { swarm } }: RouteContext,
  view: View,
  step: RotationStep,
  backupKey: string | undefined,
): Promise<void> {
  if (step === 'managers' && isDue(view, step, env.nowMs())) await replaceDataKeys(swarm, view)
  if (step === 'backups' && isDue(view, step, env.nowMs())) await createRepository(swarm, view, backupKey)
}

/** Takes one manager at a time, because each rewrites its whole database. */
async function replaceDataKeys(swarm: SwarmBackend, view: View): Promise<void> {
  for (const node of stateHolders(view)) {
    await swarm
      .calleeOf(node.id)
      .call(dataKeyCall, null, { purpose: 'skep keys rotate' })
      .catch((cause: unknown) => {
        const text = `manager ${hostnameOf(node)} has not replaced its data key: ${errorText(cause)}`
        throw new SwarmError('Unavailable', text, { cause })
      })
  }
}

async function createRepository(swarm: SwarmBackend, view: View, key: string | undefined): Promise<void> {
  const target = rekeyedTarget(view, key)
  if (target === undefined) return
  // A container cannot mount a folder that does not exist yet, so it gets the parent.
  const [url, folder] = [posix.dirname(target.url), posix.basename(target.url)]
  const repository = { ...accessTo(target, swarmRepository), url, path: `${folder}/${swarmRepository}` }
  const ownNode = swarm.calleeOf(swarm.status().nodeId ?? '')
  await ownNode.call(backupCalls.open, { repository, swarmId: existingCluster(view).id })
}

export function keyList(view: View, nowMs: number): KeyList {
  const keys = heldKeys(view, nowMs)
  const { keyRotation } = existingCluster(view)
  const { step, waitsFor = [] } = nextStep(view, keys) ?? {}
  return {
    keys: keys.map(({ kind, names, refusals, advice, ...key }) => ({
      kind,
      names: [...names],
      replacedBy: key.step === undefined ? 'user' : 'skep',
      refusals: [...refusals],
      advice: [...advice],
    })),
    ...(keyRotation && {
      rotation: { startedAt: formatTime(keyRotation.startedAtMs), ...(step && { nextStep: step }), waitsFor },
    }),
  }
}
