import type { Actor } from './actor.js'

/** A sequence of user actions on one service. It runs identically against every daemon. */
export interface Scenario {
  readonly name: string
  readonly run: (actor: Actor) => Promise<void>
}

const forever = ['busybox:latest', 'sleep', '100000']
const fails = ['busybox:latest', 'sh', '-c', 'exit 3']
/** A command whose health check passes after half a second. */
const healthy = ['busybox:latest', 'sh', '-c', 'sleep 0.5; touch /tmp/ok; exec sleep 100000']
const check = (command: string) => [
  `--health-cmd=${command}`,
  ...'--health-interval=200ms --health-retries=3 --health-start-period=0s'.split(' '),
]
const once = ['--restart-condition', 'none']
/** Long delays ensure that a task fails before the next slot is updated, even on a slow machine. */
const slowly = ['--update-delay', '20s', '--update-monitor', '20s']

export const scenarios: readonly Scenario[] = [
  {
    name: 'create, scale up and down',
    run: async (a) => {
      await a.create(['--replicas', '2'], forever)
      await a.service('scale', [`${a.name}=4`])
      await a.service('scale', [`${a.name}=1`])
      await a.settled(({ running, live }) => running === 1 && live === 1)
    },
  },
  {
    name: 'update one by one',
    run: async (a) => {
      await a.create(['--replicas', '3'], forever)
      await a.update(['--env-add', 'A=1'])
    },
  },
  {
    name: 'update that pauses',
    run: async (a) => {
      await a.create(['--replicas', '3', ...once], forever)
      await a.update([...slowly, '--args', 'false'])
      await a.update(['--update-delay', '0s', '--update-monitor', '1s', '--args', 'sleep 100000'])
    },
  },
  {
    name: 'update that rolls back',
    run: async (a) => {
      await a.create(['--replicas', '2', ...once, '--update-failure-action', 'rollback'], forever)
      await a.update([...slowly, '--args', 'false'])
    },
  },
  {
    name: 'update that continues',
    run: async (a) => {
      await a.create(['--replicas', '2', ...once, '--update-failure-action', 'continue'], forever)
      await a.update(['--args', 'false'])
      await a.settled(({ failed }) => failed === 2)
    },
  },
  {
    name: 'rollback by hand, twice',
    run: async (a) => {
      await a.create([], forever)
      await a.update(['--env-add', 'A=1'])
      await a.service('rollback', [a.name])
      await a.service('rollback', [a.name])
    },
  },
  {
    name: 'start-first with a health check',
    run: async (a) => {
      await a.create(['--update-order', 'start-first', ...check('cat /tmp/ok')], healthy)
      await a.update(['--force'])
    },
  },
  {
    name: 'unhealthy after an update',
    run: async (a) => {
      await a.create([...once, ...check('true')], forever)
      await a.update([...slowly, '--health-cmd', 'false'])
    },
  },
  {
    name: 'attempts that are used up',
    run: async (a) => {
      const policy = [
        '--restart-condition',
        'on-failure',
        '--restart-max-attempts',
        '2',
        '--restart-delay',
        '50ms',
      ]
      await a.create(['--detach', ...policy], fails)
      await a.settled(({ failed }) => failed === 3)
    },
  },
  {
    name: 'a container that somebody kills',
    run: async (a) => {
      await a.create(['--restart-delay', '100ms'], forever)
      await a.killContainer()
      await a.settled(({ failed, running }) => failed === 1 && running === 1)
    },
  },
  {
    name: 'a task that completes',
    run: async (a) => {
      await a.create(['--detach', '--restart-condition', 'on-failure'], ['busybox:latest', 'true'])
      await a.settled(({ complete }) => complete === 1)
    },
  },
  {
    name: 'an image that is not there',
    run: async (a) => {
      await a.create(['--detach', ...once], ['nosuch:image'])
      await a.settled(({ rejected }) => rejected === 1)
    },
  },
  {
    name: 'constraints that no node meets',
    run: async (a) => {
      await a.create(['--detach', '--constraint', 'node.labels.zone==moon'], forever)
      await a.settled(({ pending }) => pending === 1)
      await a.update(['--constraint-rm', 'node.labels.zone==moon'])
    },
  },
  {
    name: 'a replicated job',
    run: async (a) => {
      await a.create(
        ['--mode', 'replicated-job', '--replicas', '3', '--max-concurrent', '2'],
        ['busybox:latest', 'true'],
      )
    },
  },
  {
    name: 'a global job, run again',
    run: async (a) => {
      await a.create(['--mode', 'global-job'], ['busybox:latest', 'true'])
      await a.update(['--force', '--detach'])
      await a.settled(({ complete, live }) => complete >= 1 && live === 1)
    },
  },
  {
    name: 'a job that fails once and for all',
    run: async (a) => {
      await a.create(['--detach', '--mode', 'replicated-job', ...once], fails)
      await a.settled(({ failed }) => failed === 1)
    },
  },
  {
    name: 'a global service',
    run: async (a) => {
      await a.create(['--mode', 'global'], forever)
      await a.update(['--force'])
    },
  },
]

/** Scenarios that affect the whole node, and so must run one at a time. */
export const nodeScenarios: readonly Scenario[] = [
  {
    name: 'drain and back',
    run: async (a) => {
      await a.create(['--replicas', '2', '--update-parallelism', '0'], forever)
      await a.node('drain')
      await a.settled(({ running, pending, stopped }) => running === 0 && pending === 2 && stopped === 2)
      await a.node('active')
      await a.settled(({ running }) => running === 2)
    },
  },
  {
    name: 'drain of a service that is updated one by one',
    run: async (a) => {
      await a.node('active')
      await a.create(['--replicas', '2'], forever)
      await a.node('drain')
      await a.settled(({ pending, stopped }) => pending === 2 && stopped === 2)
    },
  },
  {
    name: 'drain of a service that is never restarted',
    run: async (a) => {
      await a.node('active')
      await a.create(once, forever)
      await a.node('drain')
      await a.settled(({ stopped }) => stopped === 1)
    },
  },
  {
    name: 'a global service on a drained node',
    run: async (a) => {
      await a.node('active')
      await a.create(['--mode', 'global'], forever)
      await a.node('drain')
      await a.settled(({ live, stopped }) => live === 0 && stopped === 1)
      await a.node('active')
      await a.settled(({ running }) => running === 1)
    },
  },
  {
    name: 'pause and back',
    run: async (a) => {
      await a.create([], forever)
      await a.node('pause')
      await a.service('scale', ['--detach', `${a.name}=2`])
      await a.settled(({ running, pending }) => running === 1 && pending === 1)
      await a.node('active')
      await a.settled(({ running }) => running === 2)
    },
  },
]
