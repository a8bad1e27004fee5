import type { FastifyInstance } from 'fastify'
import { tryOr } from '../../../env/expected-errors.js'
import { isNamedAfter } from '../../../model/access/access.js'
import { parseTimeLimit } from '../../../model/backups/backups.js'
import { badRequest, notFound } from '../../../model/errors.js'
import type { StackCopyRestore } from '../../../model/objects.js'
import { errorWithRemedies, option } from '../../../model/problems/remedies.js'
import { hasOnlyPlaceholders } from '../../../model/services/template.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { parseDurationMs } from '../../../model/text/duration.js'
import { formatTime } from '../../../model/text/time.js'
import { formatSecond } from '../../../model/volumes/data-check.js'
import type { RouteContext } from '../../../routes/context.js'
import { sendJson } from '../../../routes/http/response.js'
import { awaitOutcome } from '../../../routes/progress/wait.js'
import { stackCopyOperations as operations } from '../../../routes/schema/stack-copies.js'
import { serve, type RequestOf } from '../../../routes/serve.js'
import { findBackupTime, getExpiryMs, sumBytes } from './figures.js'

const maxSourceLength = 1024

/** The routes behind `skep deploy --from`. */
export function registerStackCopyRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env, backend } = context

  async function plan({
    access,
    params: { id: name },
    body,
  }: RequestOf<typeof operations.create | typeof operations.plan>) {
    const { from: original, at, empty = false, unsealed = false, expires, replace = false } = body
    if (empty && at !== undefined)
      throw errorWithRemedies(
        'InvalidArgument',
      )`an empty copy takes no backup: leave out ${option('at')} or ${option('empty')}`
    const { restriction } = access
    const terms = { original, isSealed: !unsealed }
    await access.check(() => restriction?.mustCopy(name, { ...terms, ...(empty && { isEmpty: empty }) }))
    const { wholeView: view, parts } = await access.manager()
    if (restriction !== undefined) mustHavePlainVolumeNames(body.services ?? [])
    const nodeId = backend.swarm.status().nodeId ?? ''
    // A worker never loads the code of a manager.
    const [{ planStackCopy }, { renameDeployedStack }] = await Promise.all([
      import('./plan.js'),
      import('./deployed.js'),
    ])
    const { findBackupSet } = await import('../../backups/manager/find-set.js')
    return planStackCopy(
      { env, view, parts, nodeId, findBackupSet, getCallee: (id) => access.getCallee(id) },
      {
        ...terms,
        name,
        replace,
        services: body.services ?? renameDeployedStack(view, { ...terms, id: name }).services,
        ...(expires !== undefined && { lifetimeMs: parseLifetime(expires) }),
        ...(!empty && { untilMs: parseBackupTime(at ?? '', env.nowMs()) }),
        ...(restriction && {
          mayRead: (volume) => isNamedAfter(original, volume) || restriction.seesLocalVolume(volume),
        }),
      },
    )
  }

  serve(app, operations.plan, async (request, reply) => {
    const { args, warnings } = await plan(request)
    return sendJson(reply, { ...describeData(args.restores), warnings })
  })

  serve(app, operations.create, async (request, reply) => {
    const { args, warnings } = await plan(request)
    await (await request.access.manager()).control.createStackCopy(args)
    return sendJson(reply, { ...describeData(args.restores), warnings })
  })

  serve(app, operations.inspect, async (request, reply) => {
    const { id: name } = request.params
    const { answer } = await awaitOutcome(context, request, ({ view, clock }) => {
      const copy = view.stackCopies.get(name)
      if (copy === undefined || copy.state === 'removed')
        throw notFound('stack', name, `stack ${name} is no copy`)
      const { original, isSealed, state, error, obstacle, restores } = copy
      const moves = restores.flatMap(({ moveId }) => view.volumeMoves.get(moveId) ?? [])
      const leftMs = getExpiryMs(view, copy) - clock.nowMs()
      const answer = {
        from: original,
        isSealed,
        state,
        error,
        obstacle: obstacle ?? moves.find((move) => state === 'restoring' && move.error !== undefined)?.error,
        ...describeData(restores),
        copiedBytes:
          state === 'ready' ? sumBytes(restores) : moves.reduce((sum, move) => sum + move.copiedBytes, 0),
        expiresAt: leftMs === Infinity ? undefined : formatTime(Math.round(env.nowMs() + leftMs)),
      }
      return { answer, outcome: state === 'ready' || state === 'failed' ? 'converged' : 'running' } as const
    })
    return sendJson(reply, answer)
  })
}

/** The plan expands these templates before any rule for deployers has seen them. */
function mustHavePlainVolumeNames(services: readonly ServiceSpec[]): void {
  const mounts = services.flatMap(({ TaskTemplate }) => TaskTemplate?.ContainerSpec?.Mounts ?? [])
  if (mounts.some(({ Source = '' }) => Source.length > maxSourceLength || !hasOnlyPlaceholders(Source)))
    throw badRequest(
      `the source of a mount may have only ${maxSourceLength} characters, and only placeholders such as {{.Task.Slot}}`,
    )
}

function describeData(restores: readonly StackCopyRestore[]) {
  const atMs = findBackupTime(restores)
  return { backupAt: atMs === undefined ? undefined : formatSecond(atMs), totalBytes: sumBytes(restores) }
}

const tryParseDuration = (text: string) => tryOr(undefined, () => parseDurationMs(text))

function parseLifetime(text: string): number {
  const ms = tryParseDuration(text) ?? 0
  if (ms >= 1000) return ms
  throw errorWithRemedies(
    'InvalidArgument',
  )`invalid lifetime "${text}": give ${option('expires')} a duration such as 7d or 12h`
}

function parseBackupTime(text: string, nowMs: number): number {
  const ageMs = tryParseDuration(text) ?? -1
  return ageMs >= 0 ? nowMs - ageMs : parseTimeLimit(text)
}
