// The differences that do not fail a scene.
import { isDeepStrictEqual } from 'node:util'
import type { Difference } from './compare.js'
import { outages, type EventName } from './events.js'
import { ends, type Service } from './project.js'
import type { Turn } from './round.js'

/** A difference on purpose. The page must have the quote, and say there what the user gains. */
interface Accepted {
  readonly page:
    | 'docs/reference/differences.md'
    | 'docs/contributing/minor-differences.md'
    | 'docs/reference/compose.md'
  readonly quote: string
  readonly covers: (difference: Difference) => boolean
}

const hasVolume = (service?: Service) => service !== undefined && service.volumes.length > 0
const databaseOf = ({ services }: Turn) => services.find(({ kind }) => kind === 'database')

/** Whether the step before had the same service. */
function isUnchanged({ round, step, turn, service }: Difference): boolean {
  const before = round.steps[step - 1]?.turns.find(({ scene }) => scene === turn.scene)
  return before?.services.some((one) => isDeepStrictEqual(one, service)) === true
}

/** Returns the service whose task had ended for good, and that only Docker has started again. */
function revivedIn(difference: Difference): Service | undefined {
  const { round, aspect, service, turn } = difference
  // A set-up task exits with 0, so it also ends for good with `on-failure`.
  const isRedeployed = turn.commands[0]?.line === 'deploy' && isUnchanged(difference)
  if (round.rival === 'swarm' && aspect === 'does not run' && isRedeployed) return service
  if (!['runs fewer', 'does not run', 'misses its database'].includes(aspect)) return undefined
  const ended = aspect === 'misses its database' ? databaseOf(turn) : service
  return ended?.deploy['restart_policy']?.includes('none') ? ended : undefined
}

/** Whether the service with the crashing release started each replica at most once more. */
function returnsBriefly(difference: Difference): boolean {
  const { aspect, turn, service, extraStarts = Infinity } = difference
  const hasCrashed = turn.what === 'correct a crashing release' && !isUnchanged(difference)
  return hasCrashed && aspect === 'starts more often' && extraStarts <= (service?.replicas ?? 0)
}

const restarts: readonly EventName[] = ['Docker restarts', 'reboot', 'power failure', 'the host boots']

export const accepted: readonly Accepted[] = [
  {
    page: 'docs/reference/differences.md',
    quote: 'Task with a named volume, whose node is down or drained',
    covers: ({ aspect, service, turn }) =>
      (turn.what === 'the node is removed' || outages.some(([begin]) => begin === turn.what)) &&
      ((aspect === 'runs fewer' && hasVolume(service)) ||
        (aspect === 'misses its database' && hasVolume(databaseOf(turn)))),
  },
  {
    page: 'docs/reference/differences.md',
    quote: 'Task with a named volume, whose node is down or drained',
    // Both lost the data, with its node or with a broker's host name. Docker merely started empty sooner.
    covers: ({ aspect, round, step, service }) =>
      aspect === 'loses data' &&
      (round.steps[step - 1]?.event === 'the node is removed' ||
        (service?.kind === 'broker' &&
          !('hostname' in service.keys) &&
          round.steps.slice(0, step).some(({ event }) => outages.some(([begin]) => begin === event)))),
  },
  {
    page: 'docs/contributing/minor-differences.md',
    quote: 'Update that only reorders mounts',
    // Docker's needless update also revives a task that had ended for good.
    covers: (difference) => {
      const { round, step, turn } = difference
      const ended = revivedIn(difference)
      if (ended === undefined) return false
      // `docker service update` rewrites the spec, and the next `docker stack deploy` writes it back.
      const rewrites = ({ what, commands }: Turn, at: number) =>
        commands.some(
          ({ line }) => line.includes('service update') && line.endsWith(`${turn.scene}_${ended.kind}`),
        ) &&
        (at < step || (at === step && what === 'add a label'))
      return round.steps.some(({ turns }, at) => turns.some((one) => rewrites(one, at)))
    },
  },
  {
    page: 'docs/contributing/minor-differences.md',
    quote: 'Unchanged deployment of a service whose task has ended for good',
    // Swarmkit's `UpdatableTasksInSlot` picks the task with the latest report, which may be an outdated one.
    covers: (difference) => {
      const { round, step, turn } = difference
      const ended = revivedIn(difference)
      if (round.rival !== 'swarm' || ended === undefined) return false
      const turns = round.steps
        .slice(0, step + 1)
        .flatMap((one) => one.turns.filter(({ scene }) => scene === turn.scene))
      const lastChange =
        1 + turns.findLastIndex(({ services }) => !services.some((one) => isDeepStrictEqual(one, ended)))
      const lastStart = turns.findLastIndex(({ what, commands }) =>
        commands.some(
          ({ line }) => what === 'scale' || line === 'remove' || line.endsWith(`${turn.scene}_${ended.kind}`),
        ),
      )
      const lastRestart = turns.findLastIndex(({ what }) => restarts.some((event) => event === what))
      return lastChange > 0 && lastRestart > Math.max(lastChange, lastStart)
    },
  },
  {
    page: 'docs/contributing/minor-differences.md',
    quote: 'Second update, after the first has stopped a task',
    covers: (difference) => difference.round.rival === 'swarm' && returnsBriefly(difference),
  },
  {
    page: 'docs/reference/compose.md',
    quote: 'A release that crashes',
    covers: (difference) => difference.round.rival === 'compose' && returnsBriefly(difference),
  },
  {
    page: 'docs/reference/compose.md',
    quote: 'A server without `restart`',
    covers: ({ round, aspect, service }) =>
      round.rival === 'compose' &&
      aspect === 'runs more' &&
      service !== undefined &&
      !ends(service) &&
      !('restart' in service.keys),
  },
  {
    page: 'docs/reference/compose.md',
    quote: 'A set-up service that others wait for',
    covers: (difference) => {
      const { turn, aspect } = difference
      const isAwaited = turn.services.some(({ keys }) => keys['depends_on']?.includes('setup'))
      return (
        aspect === 'does not run' &&
        isAwaited &&
        isUnchanged(difference) &&
        turn.commands[0]?.line !== 'remove'
      )
    },
  },
]

export const isAccepted = (difference: Difference): boolean =>
  accepted.some(({ covers }) => covers(difference))
