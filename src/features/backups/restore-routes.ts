import type { FastifyInstance } from 'fastify'
import { describeOldCopies, restoreWarnings } from '../../manager/data/leases.js'
import { findNode } from '../../manager/control/lookup.js'
import type { WriteArgs } from '../../manager/control/interface.js'
import { chooseSnapshot, parseTimeLimit, snapshotPath } from '../../model/backups/backups.js'
import { clusterVersion, operationsFeature } from '../../model/cluster/cluster-version.js'
import { badRequest, SwarmError } from '../../model/errors.js'
import type { LostDataTerms, RestoreTerms } from '../../model/objects.js'
import { errorWithRemedies, option } from '../../model/problems/remedies.js'
import { mayRun } from '../../model/tasks/task-predicates.js'
import { formatSecond } from '../../model/volumes/data-check.js'
import { parseVolumeName, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import type { ManagerReader } from '../../routes/backend.js'
import type { RouteContext } from '../../routes/context.js'
import { sendJson } from '../../routes/http/response.js'
import { describeMove, findReadyNode } from '../../routes/local-volumes/index.js'
import {
  backupOperations as operations,
  type LostRestoreRequest,
  type RestorePlan,
} from '../../routes/schema/backups.js'
import { serve, type RequestOf } from '../../routes/serve.js'
import type { View } from '../../store/schema.js'
import { createDataInspector } from '../../wire/calls/inspect-data.js'
import { findBackup, findBackupToRestore } from './manager/plans.js'
import type { RestoreContext } from './manager/prepare-restore.js'

// Only managers load this code.
const loadPreparation = () => import('./manager/prepare-restore.js')
const loadSets = () => import('./manager/find-set.js')

/** The routes behind `skep volume restore` and `skep host rm --lost`. */
export function registerRestoreRoutes(app: FastifyInstance, { env, backend: { swarm } }: RouteContext): void {
  const getCallee = (id: string) => swarm.getCallee(id)
  const ownNode = () => getCallee(swarm.status().nodeId ?? '')
  const getContext = (view: View): RestoreContext => ({
    env,
    view,
    nodeId: swarm.status().nodeId ?? '',
    getCallee,
  })

  /** Chooses the snapshot of a restore, and makes the checks that need the target or the nodes. */
  async function prepareRestore({
    access,
    body,
  }: RequestOf<typeof operations.planRestore | typeof operations.restoreVolumes>) {
    const { as = '' } = body
    const names = [...new Set(body.volumes.map((name) => parseVolumeName(name).source))]
    const [first] = names
    if (first === undefined || (as !== '' && names.length > 1))
      throw errorWithRemedies(
        'InvalidArgument',
      )`name the volumes to restore, and only one with ${option('as')}`
    const { view } = await access.manager()
    const { at, targetId, replace, rerunsJobs } = readTerms(view, body)
    const job = (as === '' ? findBackupToRestore : findBackup)(view, first, body.replica ?? '')
    const { id: replica } = job
    const { listHistory } = await import('./manager/catalogue.js')
    const snapshots = await listHistory(view, ownNode(), job, names.map(parseVolumeName).map(snapshotPath))
    const found = chooseSnapshot(snapshots, parseTimeLimit(at), env.nowMs())
    if (found === undefined) throw (await loadPreparation()).noBackupError(names, at)
    if (as === '' && !replace) {
      const { mustBeLost } = await import('./manager/survivors.js')
      await mustBeLost(view, createDataInspector(env, getCallee), { replica, names, atMs: found.timeMs })
    }
    const snapshot = await (await loadSets()).describeSnapshot(view, ownNode(), { job, names }, found)
    return { names, as: parseVolumeName(as).source, node: targetId, replica, snapshot, rerunsJobs }
  }

  serve(app, operations.planRestore, async (request, reply) => {
    const args = await prepareRestore(request)
    return sendJson(reply, await previewRestore(await request.access.manager(), args))
  })

  serve(app, operations.restoreVolumes, async (request, reply) => {
    const { access } = request
    const args = { ...(await prepareRestore(request)), author: access.caller.name }
    const { id } = await (await access.manager()).control.restoreVolume(args)
    return sendJson(reply, describeMove((await swarm.manager()).view, id))
  })

  serve(app, operations.chooseSet, async ({ access, body: { parts, at = '' } }, reply) => {
    const { view } = await access.manager()
    const wanted = (await loadPreparation()).findJobs(view, parts)
    const times = { untilMs: parseTimeLimit(at), nowMs: env.nowMs() }
    const { members, warnings } = await (await loadSets()).findSet(view, ownNode(), wanted, times)
    return sendJson(reply, {
      parts: members.map(({ names, replica, chosen }) => ({
        volumes: names,
        replica,
        at: formatSecond(chosen.timeMs),
      })),
      warnings,
    })
  })

  serve(app, operations.restoreSet, async ({ access, body }, reply) => {
    const { stackName = '', parts: named = [] } = body
    if ((stackName === '') === (named.length === 0)) throw badRequest('set either stackName or parts')
    const { findJobs, prepareSet } = await loadPreparation()
    const { view } = await access.manager()
    const wanted =
      stackName === '' ? findJobs(view, named) : (await loadSets()).listStackData(view, stackName).wanted
    if (wanted.length === 0)
      throw new SwarmError('NotFound', `stack ${stackName} has no data with a backup: see 'skep backup ls'`)
    const { parts, warnings } = await prepareSet(getContext(view), wanted, readTerms(view, body))

    const { control } = await access.manager()
    const describe = async (ids: readonly string[]) => {
      const manager = await access.manager()
      return ids.map((id) => describeMove(manager.view, id))
    }
    if (clusterVersion(view) >= operationsFeature.since) {
      const { id, moveIds } = await control.restoreSet({ parts, author: access.caller.name })
      return sendJson(reply, { operationId: id, restores: await describe(moveIds), warnings })
    }
    // A lost manager can hold an upgrade up, and its data is needed most then.
    const moveIds: string[] = []
    for (const part of parts) moveIds.push((await control.restoreVolume(part)).id)
    const apart = 'until all managers are upgraded, each part is restored by itself, even if another fails'
    return sendJson(reply, { restores: await describe(moveIds), warnings: [...warnings, apart] })
  })

  serve(app, operations.planLost, async ({ access, body }, reply) => {
    const { findJobs, prepareSet } = await loadPreparation()
    const { groupIntoSets, listLostParts, splitByBackup, warnOfNewerDatabases } =
      await import('./manager/lost-data.js')
    const manager = await access.manager()
    const { view } = manager
    const terms = readLostTerms(view, body)
    const restores = []
    const unsaved = []
    const warnings: string[] = []
    const refusals: string[] = []
    for (const { owner, parts } of groupIntoSets(view, listLostParts(view, terms.lostNodeId))) {
      try {
        const split = await splitByBackup(getContext(view), parts)
        unsaved.push(...split.unsaved)
        for (const { replica, volume } of split.unsaved)
          warnings.push(...describeOldCopies(view, replica, volume))
        if (split.saved.length === 0) continue
        const set = await prepareSet(getContext(view), findJobs(view, split.saved), terms)
        const previews = set.parts.map(async (part) => ({
          replica: part.replica,
          ...(await previewRestore(manager, part)),
        }))
        restores.push(...(await Promise.all(previews)))
        warnings.push(...set.warnings, ...warnOfNewerDatabases(view, split.saved))
      } catch (error) {
        if (!(error instanceof SwarmError)) throw error
        refusals.push(`${owner}: ${error.message}`)
      }
    }
    return sendJson(reply, { restores, unsaved, warnings, refusals })
  })

  serve(app, operations.restoreLost, async ({ access, body }, reply) => {
    const { view, control } = await access.manager()
    const { id } = await control.restoreLostData({ ...readLostTerms(view, body), author: access.caller.name })
    return sendJson(reply, { operationId: id })
  })
}

/** @throws {SwarmError} for an invalid time, or an unknown node. */
function readTerms(view: View, body: Omit<LostRestoreRequest, 'removeNode'>): RestoreTerms {
  const { at = '', node = '', replace = false, rerunsJobs = false } = body
  parseTimeLimit(at)
  return { at, targetId: node && findReadyNode(view, node).id, replace, rerunsJobs }
}

function readLostTerms(view: View, body: LostRestoreRequest): LostDataTerms {
  const terms = readTerms(view, body)
  return body.removeNode ? { ...terms, lostNodeId: findNode(view, body.removeNode).id } : terms
}

async function previewRestore(
  { view, clock }: ManagerReader,
  args: WriteArgs<'restoreVolume'>,
): Promise<RestorePlan> {
  const { planRestore } = await import('./manager/writes.js')
  const plan = planRestore(view, args, clock.nowMs())
  const { volumes, from, to, restore } = plan
  const tasks = volumes
    .flatMap((name) => view.tasks.by('localVolume', volumeKey(parseVolumeName(name))))
    .filter((task) => mayRun(task) && [from.nodeId, to.nodeId].includes(task.nodeId ?? ''))
  return {
    volumes,
    hostname: to.hostname,
    restoredFrom: formatSecond(args.snapshot.atMs),
    stops: [...new Set(tasks.map(replicaName))].toSorted(),
    jobs: restore.rerunsJobs ? [] : (restore.jobs ?? []),
    warnings: restoreWarnings(view, plan),
  }
}
