// The differences that do not fail a scene.
import type { Difference } from './compare.js'
import { outages } from './events.js'
import { ends, type Service } from './project.js'

interface Rule {
  readonly covers: (difference: Difference) => boolean
}

/** A difference on purpose. The page must have the quote, and say there what the user gains. */
interface Accepted extends Rule {
  readonly page: 'docs/differences.md' | 'docs/contributing/minor-differences.md' | 'docs/compose.md'
  readonly quote: string
}

interface KnownFault extends Rule {
  readonly todo: string
}

const hasVolume = (service?: Service) => service !== undefined && service.volumes.length > 0

export const accepted: readonly Accepted[] = [
  {
    page: 'docs/differences.md',
    quote: 'Task with a named volume, whose node is down or drained',
    covers: ({ aspect, service, turn }) =>
      (turn.what === 'the node is removed' || outages.some(([begin]) => begin === turn.what)) &&
      ((aspect === 'runs fewer' && hasVolume(service)) ||
        (aspect === 'misses its database' &&
          hasVolume(turn.services.find(({ kind }) => kind === 'database')))),
  },
  {
    page: 'docs/differences.md',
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
    covers: ({ aspect, service, round, step, turn }) =>
      aspect === 'runs fewer' &&
      service?.deploy['restart_policy']?.includes('none') === true &&
      service.volumes.length > 1 &&
      round.steps
        .slice(0, step + 1)
        .some(({ turns }) => turns.some(({ scene, what }) => scene === turn.scene && what === 'add a label')),
  },
  {
    page: 'docs/compose.md',
    quote: 'A server without `restart`',
    covers: ({ round, aspect, service }) =>
      round.rival === 'compose' &&
      aspect === 'runs more' &&
      service !== undefined &&
      !ends(service) &&
      !('restart' in service.keys),
  },
  {
    page: 'docs/compose.md',
    quote: 'A set-up service that others wait for',
    covers: ({ round, step, turn, aspect, service }) => {
      const before = round.steps[step - 1]?.turns.find(({ scene }) => scene === turn.scene)
      const isUnchanged =
        before?.services.some((one) => JSON.stringify(one) === JSON.stringify(service)) === true
      const isAwaited = turn.services.some(({ keys }) => keys['depends_on']?.includes('setup'))
      return aspect === 'does not run' && isAwaited && isUnchanged && turn.commands[0]?.line !== 'remove'
    },
  },
  {
    page: 'docs/compose.md',
    quote: 'A program that the file restarts, and that ends within seconds',
    covers: ({ round, exit, turn }) =>
      round.rival === 'compose' && exit === 2 && turn.services.some(({ kind }) => kind === 'batch'),
  },
]

const knownFaults: readonly KnownFault[] = [
  {
    todo: 'a new task gets no connections until its first health check, which takes 30 s by default',
    covers: ({ aspect, turn }) =>
      aspect === 'is silent for longer' &&
      turn.services.some(({ keys }) => keys['healthcheck']?.includes('interval') === false),
  },
]

export const listingOf = (difference: Difference): Accepted | KnownFault | undefined =>
  [...accepted, ...knownFaults].find(({ covers }) => covers(difference))
