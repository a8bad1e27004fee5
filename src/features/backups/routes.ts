import type { FastifyInstance, FastifyRequest } from 'fastify'
import { parseUnlockKey } from '../../ca/index.js'
import { skipFailing } from '../../env/error-boundary.js'
import { memoize } from '../../env/memoize.js'
import { listAnonymousTargets } from '../../manager/data/anonymous.js'
import {
  getCopyHostname,
  isMissing,
  isRestorable,
  findReplicaService,
  findReplicaSpec,
} from '../../manager/data/copies.js'
import { restoreWarnings } from '../../manager/data/leases.js'
import {
  repositoryAccess,
  chooseSnapshot,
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
import { badRequest, SwarmError } from '../../model/errors.js'
import { parseImageReference } from '../../model/images/image-reference.js'
import { parseVolumeName, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import type { BackupTarget, LocalVolume } from '../../model/objects.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import type { Spec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { mayRun } from '../../model/tasks/task-predicates.js'
import { formatTime } from '../../model/text/time.js'
import { parseSchedule } from '../../model/services/schedule.js'
import type { ManagerReader } from '../../routes/backend.js'
import type { RouteContext } from '../../routes/context.js'
import { sendJson, sendNothing } from '../../routes/http/response.js'
import { findReadyNode, describeMove } from '../../routes/local-volumes/index.js'
import {
  backupOperations as operations,
  type BackupState,
  type BackupTargetSchema,
} from '../../routes/schema/backups.js'
import { describeRun } from '../../routes/services/runs.js'
import type { View } from '../../store/schema.js'
import { createDataInspector } from '../../wire/calls/inspect-data.js'
import { backupCalls } from './calls.js'
import { findHolder } from './manager/history.js'
import {
  awaitsStart,
  findBackupFault,
  listBackupPlans,
  checkTakeOver,
  findBackup,
  findBackupToRestore,
  hasBackups,
  isRebuilding,
  listHeldData,
  listUnsavedCopies,
  requireTarget,
  swarmPlan,
  type BackupPlan,
} from './manager/plans.js'
import { restoreSwarm } from './worker/restore-swarm.js'
import { serve, type RequestOf } from '../../routes/serve.js'
import { errorWithRemedies, option } from '../../model/problems/remedies.js'
import { dryRunFeature, requireFeature } from '../../model/cluster/cluster-version.js'

/** The routes behind `skep backup`, `skep volume restore` and `skep swarm restore --from`. */
export function registerBackupRoutes(
  app: FastifyInstance,
  { env, backend: { swarm }, events }: RouteContext,
): void {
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

  /** Lists the snapshots that have all these volumes and paths, oldest first. @param find chooses their job. */
  async function findSnapshots(view: View, names: readonly string[], replica = '', find = findBackup) {
    const [name = ''] = names
    const { listHistory, listSnapshots } = await import('./manager/catalogue.js')
    if (name === swarmPlan.id) {
      const filter = { tag: swarmTag(requireCluster(view).id), paths: [] }
      return { job: swarmPlan, snapshots: await listSnapshots(view, ownNode(), swarmPlan, filter) }
    }
    const job = find(view, name, replica)
    const paths = names.map((name) => snapshotPath(parseVolumeName(name)))
    return { job, snapshots: await listHistory(view, ownNode(), job, paths) }
  }

  /** Chooses the snapshot of a restore, and makes the checks that need the target or the nodes. */
  async function prepareRestore({
    access,
    body,
  }: RequestOf<typeof operations.planRestore | typeof operations.restoreVolumes>) {
    const { at = '', node = '', as = '', rerunsJobs = false } = body
    const names = [...new Set(body.volumes.map((name) => parseVolumeName(name).source))]
    if (names.length === 0 || (as !== '' && names.length > 1))
      throw errorWithRemedies(
        'InvalidArgument',
      )`name the volumes to restore, and only one with ${option('as')}`
    const untilMs = parseTimeLimit(at)
    const { view } = await access.manager()
    const nodeId = node && findReadyNode(view, node).id
    const find = as === '' ? findBackupToRestore : findBackup
    const { job, snapshots } = await findSnapshots(view, names, body.replica, find)
    const { id: replica } = job
    const found = chooseSnapshot(snapshots, untilMs, env.nowMs())
    if (found === undefined)
      throw new SwarmError(
        'NotFound',
        `no backup${at && ` until ${at}`} has ${names.join(' and ')}: see ${quoteCommand(argv('skep backup ls', ...names.slice(0, 1)))}`,
      )
    if (as === '' && body.replace !== true) {
      const { mustBeLost } = await import('./manager/survivors.js')
      const inspect = createDataInspector(env, (id) => swarm.getCallee(id))
      await mustBeLost(view, inspect, { replica, names, atMs: found.timeMs })
    }
    const { describeSnapshot } = await import('./manager/find-set.js')
    const snapshot = await describeSnapshot(view, ownNode(), { job, names }, found)
    return { names, as: parseVolumeName(as).source, node: nodeId, replica, snapshot, rerunsJobs }
  }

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
      [parseVolumeName(volume).source],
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

  serve(app, operations.chooseSet, async ({ access, body: { parts, at = '' } }, reply) => {
    const { view } = await access.manager()
    const wanted = parts.map(({ volumes, replica = '' }) => {
      const names = volumes.map((name) => parseVolumeName(name).source)
      return { job: findBackupToRestore(view, names[0] ?? '', replica), names }
    })
    const { findSet } = await import('./manager/find-set.js')
    const times = { untilMs: parseTimeLimit(at), nowMs: env.nowMs() }
    const { members, warnings } = await findSet(view, ownNode(), wanted, times)
    return sendJson(reply, {
      parts: members.map(({ names, replica, chosen }) => ({
        volumes: names,
        replica,
        at: formatSecond(chosen.timeMs),
      })),
      warnings,
    })
  })

  serve(app, operations.planRestore, async (request, reply) => {
    const args = await prepareRestore(request)
    const { planRestore } = await import('./manager/writes.js')
    const { view, clock } = await request.access.manager()
    const plan = planRestore(view, args, clock.nowMs())
    const { volumes, from, to, restore } = plan
    const tasks = volumes
      .flatMap((name) => view.tasks.by('localVolume', volumeKey(parseVolumeName(name))))
      .filter((task) => mayRun(task) && [from.nodeId, to.nodeId].includes(task.nodeId ?? ''))
    const stops = [...new Set(tasks.map(replicaName))].toSorted()
    return sendJson(reply, {
      volumes,
      hostname: to.hostname,
      restoredFrom: formatSecond(args.snapshot.atMs),
      stops,
      jobs: restore.rerunsJobs ? [] : (restore.jobs ?? []),
      warnings: restoreWarnings(view, plan),
    })
  })

  serve(app, operations.restoreVolumes, async (request, reply) => {
    const args = await prepareRestore(request)
    const { id } = await (await request.access.manager()).control.restoreVolume(args)
    return sendJson(reply, describeMove((await swarm.manager()).view, id))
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
  const isLost = (copy: LocalVolume) =>
    !(copy.state?.kind === 'unconfirmed' && copy.state.newerOn) && isMissing(view, copy)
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
      lost: copies.flatMap((copy) => (isLost(copy) ? copy.source : [])).toSorted(),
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
