import { createHash } from 'node:crypto'
import type { FastifyInstance } from 'fastify'
import { stackNotFound } from '../manager/control/lookup.js'
import { blocksSuccessor } from '../manager/orchestrator/slot.js'
import { SwarmError } from '../model/errors.js'
import { fieldGroup } from '../model/field-group.js'
import { stackLabel, getStackName } from '../model/stacks/stack.js'
import { TaskState } from '../model/tasks/task-state.js'
import { isSetAsideFrom } from '../model/volumes/volume-move.js'
import type { View } from '../store/schema.js'
import type { RequestAccess } from './access/request-access.js'
import type { RouteContext } from './context.js'
import { sendJson } from './http/response.js'
import { listVolumes } from './local-volumes/list.js'
import { decideVolumeAction, specsOfStack, type VolumeOwner } from './local-volumes/of-stack.js'
import { deleteCopies } from './local-volumes/remove.js'
import { awaitOutcome, type WaitingRequest } from './progress/wait.js'
import { writeOnce } from './repeats.js'
import { lifecycleOperations, type StackVolume } from './schema/lifecycle.js'
import { serveWithPlan } from './serve.js'

const maxListed = 1000

/** Removes a stack, and then its volumes. A repeat finds the volumes that are left, because the nodes list them. */
export function stackRemovalRoute(app: FastifyInstance, context: RouteContext): void {
  const { remove, planRemoval } = lifecycleOperations
  serveWithPlan(app, remove, planRemoval, async (request, reply) => {
    const {
      access,
      params: { id: stack },
      query: { volumes: withVolumes, wait, basis },
    } = request
    const dryRun = request.definition.isReadOnly === true
    const { view } = await access.manager()
    const owner = { stack, specs: specsOfStack(view, stack), isConfined: access.restriction !== undefined }
    const findData = async () =>
      dryRun || withVolumes ? findVolumes(access, owner, basis, !withVolumes) : { volumes: [], warnings: [] }
    const { result, earlier } = await writeOnce(request, async ({ control }) => {
      // The write stores the key, so it must not happen for a request that ends with 404.
      if (access.key !== undefined && view.services.countBy('stack', stack) === 0) {
        const preview = await control.removeStack({ name: stack, dryRun: true, withVolumes })
        if (preview.changes.length + (await findData()).volumes.length === 0) throw stackNotFound(stack)
      }
      return control.removeStack({ name: stack, dryRun, withVolumes })
    })
    if (earlier !== undefined && withVolumes) {
      // A repeated request skips `Control`, so check access here. It must not delete the data of a newer stack with
      // this name.
      access.restriction?.mustDeploy(stack)
      if (
        view.removedServices
          .unsorted()
          .some((service) => getStackName(service) === stack && service.version > earlier.version)
      )
        throw deployedAgain(stack)
    }
    const changes = (result?.changes ?? []).map(({ kind, name, action, note }) => ({
      kind,
      name,
      action,
      note,
      changes: [],
    }))
    if (!dryRun && (wait || withVolumes)) await awaitTasks(context, request, stack)
    const { volumes, warnings } = await findData()
    // With a key, a simultaneous repeat may have deleted the volumes already.
    if (access.key === undefined && changes.length + volumes.length === 0) throw stackNotFound(stack)
    const toRemove = volumes.filter(({ action }) => action === 'remove')
    if (withVolumes && !dryRun) {
      const left = await deleteCopies(access, toRemove, `the removal of stack ${stack}`, (now) =>
        mustBeRemoved(now, stack),
      )
      if (left !== undefined) throw unfinished(stack, left)
    }
    return sendJson(reply, {
      changes,
      // `volumes` says what happens to the data.
      effects: result?.effects?.map((effect) => ({ ...effect, keptData: [] })),
      volumes: volumes.map((volume): StackVolume => (withVolumes ? volume : { ...volume, action: 'leave' })),
      warnings,
      ...(dryRun && withVolumes && { basis: basisOf(toRemove) }),
    })
  })
}

async function awaitTasks(
  context: RouteContext,
  { access, socket, response, query }: WaitingRequest,
  stack: string,
) {
  const { outcome } = await awaitOutcome(
    context,
    // Without `wait`, the client prefers the status of a late error.
    { access, socket, response: query.wait ? response : undefined, query: { ...query, wait: true } },
    ({ view }) => {
      mustBeRemoved(view, stack)
      const isBusy = view.tasks
        .unsorted()
        .filter((task) => task.serviceAnnotations.labels[stackLabel] === stack)
        .some((task) =>
          blocksSuccessor({ ...task, desiredState: TaskState.Remove }, (id) => view.nodes.get(id)),
        )
      return { outcome: isBusy ? 'running' : 'converged' } as const
    },
  )
  if (outcome === 'running') throw unfinished(stack, 'its tasks are still stopping')
}

async function findVolumes(
  access: RequestAccess,
  owner: VolumeOwner,
  basis: string | undefined,
  skipSizes: boolean,
) {
  const { wholeView } = await access.manager()
  const listed = await listVolumes(access, wholeView, { skipSizes })
  const fates = new Map(
    listed.volumes.map((volume) => [volume, decideVolumeAction(wholeView, owner, volume)]),
  )
  const own = listed.volumes.filter((volume) => fates.get(volume))
  // Only its name ties such a volume to the stack, which is too little to delete it.
  const setAside = { action: 'leave', note: 'it has the files from before a restore or a move' } as const
  const volumes = listed.volumes.flatMap((volume): StackVolume | readonly [] => {
    const { name, nodeId, hostname, sizeBytes, lastBackupAt, hasBackupFailed } = volume
    const fate = fates.get(volume) ?? (own.some((volume) => isSetAsideFrom(volume.name, name)) && setAside)
    return fate
      ? { name, nodeId, hostname, ...fieldGroup({ sizeBytes, lastBackupAt, hasBackupFailed }), ...fate }
      : []
  })
  // A list ages while the user reads it, and the removal of one stack can release a volume of the next.
  const asListed = (volume: StackVolume): StackVolume =>
    volume.action === 'remove' && basis?.includes(basisOf([volume])) === false
      ? { ...volume, action: 'leave', note: 'it was not listed for deletion' }
      : volume
  return { volumes: volumes.map(asListed), warnings: listed.warnings }
}

/** Returns `.HASH.HASH.`, with a short hash of each copy. A URL has room for `maxListed`, so further ones stay. */
function basisOf(volumes: readonly StackVolume[]): string {
  const hashes = volumes
    .slice(0, maxListed)
    .map(({ nodeId, name }) =>
      createHash('sha256').update(`${nodeId} ${name}`).digest('base64url').slice(0, 7),
    )
  return `.${hashes.join('.')}.`
}

function mustBeRemoved(view: View, name: string): void {
  if (view.services.countBy('stack', name) > 0) throw deployedAgain(name)
}

function deployedAgain(name: string): SwarmError {
  const text = `stack ${name} was removed, but has been deployed again since, so nothing more is deleted`
  return new SwarmError('Aborted', text, { details: { kind: 'stack', name } })
}

function unfinished(name: string, reason: string): SwarmError {
  const text = `stack ${name} is removed, but ${reason}: try again later`
  return new SwarmError('Unavailable', text, { details: { kind: 'stack', name } })
}
