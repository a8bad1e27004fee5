import type { FastifyInstance, FastifyRequest } from 'fastify'
import { parseUnlockKey } from '../../ca/index.js'
import { skipFailing } from '../../env/error-boundary.js'
import { memoize } from '../../env/memoize.js'
import { listAnonymousTargets } from '../../manager/data/anonymous.js'
import {
  getCopyHostname,
  isRestorable,
  findReplicaService,
  findReplicaSpec,
} from '../../manager/data/copies.js'
import {
  repositoryAccess,
  defaultResticImage,
  isLeftOut,
  parseTimeLimit,
  snapshotPath,
  swarmRepository,
  swarmTag,
  toEnvironment,
} from '../../model/backups/backups.js'
import { requireCluster } from '../../model/cluster/cluster-of.js'
import { formatSecond } from '../../model/volumes/data-check.js'
import { badRequest } from '../../model/errors.js'
import { parseImageReference } from '../../model/images/image-reference.js'
import { parseVolumeName } from '../../model/volumes/local-volumes.js'
import type { BackupTarget, LocalVolume } from '../../model/objects.js'
import type { Spec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { formatTime } from '../../model/text/time.js'
import { parseSchedule } from '../../model/services/schedule.js'
import type { ManagerReader } from '../../routes/backend.js'
import type { RouteContext } from '../../routes/context.js'
import { sendJson, sendNothing } from '../../routes/http/response.js'
import { describeMove } from '../../routes/local-volumes/index.js'
import {
  backupOperations as operations,
  type BackupState,
  type BackupTargetSchema,
} from '../../routes/schema/backups.js'
import { describeRun } from '../../routes/services/runs.js'
import type { View } from '../../store/schema.js'
import { backupCalls } from './calls.js'
import { findHolder } from './manager/history.js'
import {
  awaitsStart,
  findBackupFault,
  listBackupPlans,
  checkTakeOver,
  findBackup,
  hasBackups,
  isLost,
  isRebuilding,
  listHeldData,
  listUnsavedCopies,
  requireTarget,
  swarmPlan,
  type BackupPlan,
} from './manager/plans.js'
import { registerRestoreRoutes } from './restore-routes.js'
import { restoreSwarm } from './worker/restore-swarm.js'
import { serve } from '../../routes/serve.js'
import { dryRunFeature, requireFeature } from '../../model/cluster/cluster-version.js'

/** The routes behind `skep backup` and `skep swarm restore --from`. */
export function registerBackupRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env, events } = context
  const { swarm } = context.backend
  const ownNode = () => swarm.getCallee(swarm.status().nodeId ?? '')

  const openTarget = (view: View, target: BackupTarget) =>
    ownNode().call(backupCalls.open, {
      repository: repositoryAccess(target, swarmRepository),
      swarmId: requireCluster(view).id,
      mustExist: target.url === requireCluster(view).backupTarget?.url && hasBackups(view, swarmRepository),
    })

  /**
   * Tests a target like `openTarget`, but writes nothing if this is a restored swarm and the target has the original
   * swarm's backups.
   */
  async function tryTarget(view: View, target: BackupTarget) {
    const query = {
      repository: repositoryAccess(target, swarmRepository),
      tag: swarmTag(requireCluster(view).id),
      paths: [],
      mayBeMissing: true,
    }
    const isOriginal = isRebuilding(view) && (await ownNode().call(backupCalls.list, query)).length > 0
    return isOriginal ? { isEmpty: false } : openTarget(view, target)
  }

  /** Applies `change` to the swarm's backup target, tests the result, and then stores it. */
  async function renewTarget(
    access: FastifyRequest['access'],
    change: Partial<BackupTarget>,
    takesOver = false,
  ) {
    const getTarget = (view: View) => ({ ...requireTarget(view), ...change })
    const before = (await access.manager()).view
    const { isEmpty } = await (takesOver ? openTarget : tryTarget)(before, getTarget(before))
    // Testing the target takes time, so it may have changed meanwhile.
    const { view, control } = await access.manager()
    await control.setBackupTarget({ target: getTarget(view), isEmpty, takesOver })
  }

  /** Lists the snapshots that have a volume or path, oldest first. */
  async function findSnapshots(view: View, name: string, replica = '') {
    const { listHistory, listSnapshots } = await import('./manager/catalogue.js')
    if (name === swarmPlan.id) {
      const filter = { tag: swarmTag(requireCluster(view).id), paths: [] }
      return { job: swarmPlan, snapshots: await listSnapshots(view, ownNode(), swarmPlan, filter) }
    }
    const job = findBackup(view, name, replica)
    const paths = [snapshotPath(parseVolumeName(name))]
    return { job, snapshots: await listHistory(view, ownNode(), job, paths) }
  }

  registerRestoreRoutes(app, context)

  serve(app, operations.list, async ({ access }, reply) => {
    const manager = await access.manager()
    const { url: target = '', image = '' } = requireCluster(manager.view).backupTarget ?? {}
    const savedNames = [...new Set(manager.view.backups.list().flatMap(({ volumes }) => volumes))]
    const backups = backupStates(manager, env.nowMs()).filter(
      ({ name }) => access.restriction?.seesLocalVolume(name) ?? true,
    )
    return sendJson(reply, {
      target,
      image,
      backups,
      savedNames,
      ...(isRebuilding(manager.view) && { isReadOnly: true }),
    })
  })

  serve(app, operations.setTarget, async ({ access, body }, reply) => {
    const target = parseTarget(body)
    const { isEmpty } = await tryTarget((await access.manager()).view, target)
    await (await access.manager()).control.setBackupTarget({ target, isEmpty })
    return sendNothing(reply)
  })

  serve(app, operations.setImage, async ({ access, body: { image } }, reply) => {
    await renewTarget(access, { image: parseImage(image) })
    return sendNothing(reply)
  })

  serve(app, operations.takeOver, async ({ access }, reply) => {
    const { view, control } = await access.manager()
    checkTakeOver(view)
    if (requireCluster(view).backupTarget === undefined) await control.setBackupTarget({ takesOver: true })
    else await renewTarget(access, {}, true)
    return sendNothing(reply)
  })

  serve(app, operations.removeTarget, async ({ access }, reply) => {
    await (await access.manager()).control.setBackupTarget({})
    return sendNothing(reply)
  })

  serve(app, operations.run, async ({ access, query }, reply) => {
    const args = { name: query.name ?? '', check: query.check }
    const { ids } = await (await access.manager()).control.startBackup(args)
    return sendJson(reply, { names: ids })
  })

  serve(app, operations.planRun, async ({ access, query }, reply) => {
    const { view, control } = await access.manager()
    requireFeature(view, dryRunFeature)
    const { ids } = await control.startBackup({ name: query.name ?? '', check: false, dryRun: true })
    return sendJson(reply, { names: ids })
  })

  serve(app, operations.snapshots, async ({ access, query }, reply) => {
    const { volume, replica } = query
    const { job, snapshots } = await findSnapshots(
      (await access.manager()).view,
      parseVolumeName(volume).source,
      replica,
    )
    return sendJson(reply, {
      snapshots: snapshots.map(({ id, timeMs, bytes }) => ({
        id,
        repository: job.repository,
        time: formatSecond(timeMs),
        sizeBytes: bytes,
      })),
    })
  })

  serve(
    app,
    operations.restoreSwarm,
    async ({ access, body: { at = '', listenAddr = '', advertiseAddr = '', ...body } }, reply) => {
      const target = parseTarget(body)
      const manifest = await restoreSwarm(swarm, {
        target,
        atMs: parseTimeLimit(at),
        listenAddr,
        advertiseAddr,
      })
      events.attach()
      // The saved URL and credentials may be out of date.
      await (await access.manager()).control.setBackupTarget({ target })
      return sendJson(reply, manifest)
    },
  )
}

/** Lists each replica's data with the state of its backup, and then the swarm's own jobs. */
function backupStates({ view, clock }: ManagerReader, unixMs: number): readonly BackupState[] {
  const plans = new Map(listBackupPlans(view, skipFailing).map((plan) => [plan.id, plan]))
  const moves = view.volumeMoves.list().toSorted((a, b) => a.createdAtMs - b.createdAtMs)
  const lastRestores = new Map(moves.map(({ id, restore }) => [findHolder(view, restore?.replica ?? ''), id]))
  const nextRun = memoize((schedule: string) =>
    formatTime(parseSchedule({ schedule, timezone: 'UTC' }).after(unixMs)),
  )
  // `skep.backup.before` can dump a database only while the replica runs. `skep status` reports a stopped replica only
  // when a backup fails. This list must show it earlier, because users read it before they delete data.
  const staleDump = (plan: BackupPlan) =>
    awaitsStart(view, plan) ? `${plan.id} does not run, so no dump has its latest writes` : undefined
  const buildState = (
    name: string,
    copies: readonly LocalVolume[],
    plan: BackupPlan | undefined,
  ): BackupState => {
    const job = view.backups.get(name)
    const { run, last, isRequested, recentRuns = [] } = job ?? {}
    const restoreId = lastRestores.get(name)
    const service = findReplicaService(view, name)
    const leftOut = [
      ...copies.flatMap((copy) => (isLeftOut(service, name, copy) ? copy.source : [])).toSorted(),
      ...(service && plan
        ? listAnonymousTargets(
            findReplicaSpec(view, name) ?? service.spec,
            view.tasks.by('service', service.id),
          )
        : []),
    ]
    const unsaved = plan
      ? listUnsavedCopies(view, plan)
          .map(({ source }) => source)
          .toSorted()
      : []
    const stackName = service && getStackName(service)
    return {
      name,
      ...(stackName !== undefined && { stackName }),
      volumes: copies.map(({ source }) => source).toSorted(),
      lost: copies.flatMap((copy) => (isLost(view, copy) ? copy.source : [])).toSorted(),
      saved: copies.flatMap((copy) => (isRestorable(view, name, copy) ? copy.source : [])).toSorted(),
      ...(leftOut.length > 0 && { leftOut }),
      ...(unsaved.length > 0 && { unsaved }),
      hostname: copies[0] === undefined ? '' : getCopyHostname(view, copies[0]),
      schedule: plan?.schedule ?? '',
      ...(plan && !isRebuilding(view) && { nextRunAt: nextRun(plan.schedule) }),
      ...(plan?.kind === 'data' && { mode: plan.rules.mode }),
      activity: run?.step ?? (isRequested ? 'waiting' : 'idle'),
      doneBytes: run?.doneBytes ?? 0,
      totalBytes: run?.totalBytes ?? 0,
      problem: (plan && (findBackupFault(view, plan, clock.nowMs()) ?? staleDump(plan))) ?? '',
      ...(job?.failure && { hasFailed: true }),
      ...(last && { lastSuccessAt: formatTime(last.atMs) }),
      ...(last && plan?.kind !== 'check' && { sizeBytes: last.bytes }),
      ...(last?.stoppedMs !== undefined && { stoppedMs: last.stoppedMs }),
      ...(restoreId !== undefined && { lastRestore: describeMove(view, restoreId) }),
      runs: recentRuns.map(describeRun),
    }
  }
  return [
    ...listHeldData(view, skipFailing)
      .map(({ replica, copies }) => buildState(replica, copies, plans.get(replica)))
      .toSorted((a, b) => (a.name < b.name ? -1 : 1)),
    ...[...plans.values()].flatMap((plan) => (plan.kind === 'data' ? [] : buildState(plan.id, [], plan))),
  ]
}

/** @throws {SwarmError} InvalidArgument. */
function parseTarget({
  url,
  credentials = '',
  backupKey: key,
  image,
}: Spec<typeof BackupTargetSchema>): BackupTarget {
  const target = { url, credentials, key, image: parseImage(image) }
  toEnvironment(target)
  parseUnlockKey(key)
  return target
}

/** @throws {SwarmError} InvalidArgument. */
function parseImage(image = ''): string {
  if (image !== '' && parseImageReference(image) === undefined) throw badRequest(`invalid image ${image}`)
  return image || defaultResticImage
}
