import type { ProductPromise } from '../fault.js'

export const operationPromises: readonly ProductPromise[] = [
  {
    text: 'A failed release rolls back by itself',
    page: 'docs/updates.md',
    faults: [
      {
        name: 'a Compose file without a failure action gets no rollback',
        edits: [
          {
            file: 'src/compose/stack/update-order.ts',
            text: 'UpdateConfig?.FailureAction === undefined && { rollsBack',
            replacement: 'UpdateConfig === undefined && { rollsBack',
          },
        ],
        noticedBy: { file: 'unit/cli/compose/update-order.test.ts', name: 'a release rolls back by itself' },
      },
    ],
  },
  {
    text: 'A command that changes something prints one JSON document',
    page: 'docs/reference/cli.md',
    faults: [
      {
        name: 'a deployment gives its first response instead of its verdict',
        edits: [
          {
            file: 'src/cli/deploy/apply.ts',
            text: 'setOutcome(withVerdict(stored, result.report))',
            replacement: 'setOutcome(stored)',
          },
        ],
        noticedBy: { file: 'e2e/cli/json.test.ts', name: 'with --format json, stdout has one document' },
      },
    ],
  },
  {
    text: 'Long work goes on without its client, and ends done or undone',
    page: 'docs/reference/operations.md',
    faults: [
      {
        name: 'a node is drained although it has kept some data',
        edits: [
          {
            file: 'src/manager/drain.ts',
            text: 'plan.moves.length + plan.obstacles.length > 0',
            replacement: 'false',
          },
        ],
        noticedBy: { file: 'e2e/data/drain-data.test.ts', name: 'skep drain on simulated engines' },
      },
      {
        name: 'a lost node is removed although its set has failed',
        edits: [
          {
            file: 'src/features/backups/manager/restore-lost.ts',
            text: 'failed.length > 0 || ',
            replacement: '',
          },
        ],
        noticedBy: { file: 'sim/cluster/operations.test.ts', name: 'a lost node stays if its set fails' },
      },
    ],
  },
  {
    text: 'An update loses no request',
    page: 'docs/updates.md',
    faults: [
      {
        name: 'a container stops while other nodes still send it connections',
        edits: [
          {
            file: 'src/manager/dispatcher/session.ts',
            text: '(task) => host.networks.holds(task),',
            replacement: '() => false,',
          },
        ],
        noticedBy: {
          file: 'unit/manager/dispatcher/networks/feed.test.ts',
          name: 'a container stops once no node sends it new connections',
        },
      },
      {
        name: 'the proxy does not hold requests for a replacement',
        edits: [
          {
            file: 'src/features/https/worker/site-config.ts',
            text: "mustWait ? ['skep-wait-limit', 'skep-wait'] : ['skep-retry']",
            replacement: "['skep-retry']",
          },
        ],
        noticedBy: { file: 'unit/features/https/proxies.test.ts', name: 'a route waits for a successor' },
      },
    ],
  },
  {
    text: 'After a failed migration, the old version stays',
    page: 'docs/deploy.md',
    faults: [
      {
        name: 'a dependency that has failed counts as met',
        edits: [
          {
            file: 'src/manager/orchestrator/dependencies/dependency-loop.ts',
            text: 'if (isBroken && !required) return true',
            replacement: "if (isBroken && (!required || condition === 'completed')) return true",
          },
        ],
        noticedBy: {
          file: 'unit/manager/orchestrator/dependencies.test.ts',
          name: 'that failed runs again at the next deployment',
        },
      },
    ],
  },
  {
    text: 'A canary with too many errors is rolled back',
    page: 'docs/updates.md',
    faults: [
      {
        name: 'the canary is compared with itself',
        edits: [
          {
            file: 'src/features/https/manager/canary-loop.ts',
            text: 'controls: proven.length > 0 ? proven : old,',
            replacement: 'controls: proven.length > 0 ? serving : old,',
          },
        ],
        noticedBy: { file: 'sim/cluster/canary.test.ts', name: 'a quiet site keeps no bad release' },
      },
    ],
  },
  {
    text: 'A deployment that would empty a variable is refused',
    page: 'docs/environment.md',
    faults: [
      {
        name: 'the command does not report where its variables come from',
        edits: [
          {
            file: 'src/deploy/variables.ts',
            text: '{ fields: { variables: report, ',
            replacement: '{ fields: { ',
          },
        ],
        noticedBy: {
          file: 'unit/features/team/variable-rule.test.ts',
          name: 'an optional or empty env file takes no variables with it',
        },
      },
    ],
  },
  {
    text: 'The replicas of a dead server start on the others',
    page: 'README.md',
    faults: [
      {
        name: 'tasks leave only a node that is removed or drained',
        edits: [
          {
            file: 'src/manager/orchestrator/node.ts',
            text: "return isLostNode(node) || node?.spec.Availability === 'drain'",
            replacement:
              "return node?.spec.Availability === 'drain' || (isLostNode(node) && node === undefined)",
          },
        ],
        noticedBy: {
          file: 'unit/manager/orchestrator/replicated.test.ts',
          name: 'tasks move from drained and lost nodes',
        },
      },
    ],
  },
  {
    text: 'A cron job runs on its schedule, in its time zone',
    page: 'docs/cron.md',
    faults: [
      {
        name: 'the schedule ignores its time zone',
        edits: [
          {
            file: 'src/manager/orchestrator/jobs/cron.ts',
            text: 'findDueRun(parseSchedule(rules),',
            replacement: "findDueRun(parseSchedule({ ...rules, timezone: 'UTC' }),",
          },
        ],
        noticedBy: { file: 'sim/orchestrator/cron.test.ts', name: 'each time gets one run' },
      },
    ],
  },
  {
    text: 'Patch day drains one server at a time, and keeps the majority',
    page: 'docs/routine.md',
    faults: [
      {
        name: 'the command does not wait until the swarm can spare the server',
        edits: [
          {
            file: 'src/cli/host/patch.ts',
            text: 'findBlocker(await examineSwarm(this.#manager), step, this.#waiting)',
            replacement: 'void findBlocker(await examineSwarm(this.#manager), step, this.#waiting)',
          },
        ],
        noticedBy: { file: 'unit/cli/host-patch-run.test.ts', name: 'patch day' },
      },
      {
        name: 'the command goes on before the services are back',
        edits: [
          {
            file: 'src/cli/host/patch.ts',
            text: 'await this.#activate(id, timeoutMs)\n    await this.#awaitGreen(timeoutMs)',
            replacement: 'await this.#activate(id, timeoutMs)',
          },
        ],
        noticedBy: { file: 'unit/cli/host-patch-run.test.ts', name: 'patch day' },
      },
      {
        name: 'a failed step leaves the server drained',
        edits: [
          { file: 'src/cli/host/patch.ts', text: 'await this.#undoDrain(step)', replacement: 'void step' },
        ],
        noticedBy: { file: 'unit/cli/host-patch-run.test.ts', name: 'patch day' },
      },
      {
        name: 'programs that run replaced files count as patched',
        edits: [
          {
            file: 'src/cli/host/system-updates.ts',
            text: 'stale: split(facts.stale)',
            replacement: 'stale: []',
          },
        ],
        noticedBy: { file: 'unit/cli/host-patch-run.test.ts', name: 'patch day' },
      },
      {
        name: 'Ctrl+C leaves the server drained',
        edits: [
          {
            file: 'src/cli/host/interruption.ts',
            text: 'process.on(name, this.#onSignal)',
            replacement: 'void name',
          },
        ],
        noticedBy: { file: 'unit/cli/host-patch-run.test.ts', name: 'patch day brings the server back' },
      },
      {
        name: 'data moves to the server that is patched next',
        edits: [
          {
            file: 'src/cli/host/patch.ts',
            text: 'chooseMoves(plan, this.#unpatchedIds)',
            replacement: 'chooseMoves(plan, new Set())',
          },
        ],
        noticedBy: { file: 'unit/cli/host-patch-run.test.ts', name: 'patch day moves data' },
      },
    ],
  },
  {
    text: '`skep status` exits with 0 only if nothing needs attention',
    page: 'docs/monitoring.md',
    faults: [
      {
        name: 'the command sets no exit code',
        edits: [
          {
            file: 'src/cli/status/command.ts',
            text: 'process.exitCode = state.converged ? 0 : 1',
            replacement: '',
          },
        ],
        noticedBy: { file: 'e2e/orchestrator/updates.test.ts', name: 'the status still fails' },
      },
    ],
  },
  {
    text: 'A problem is announced, even if its channel was down',
    page: 'docs/monitoring.md',
    faults: [
      {
        name: 'a message that has failed counts as sent',
        edits: [
          {
            file: 'src/features/notifications/manager/notify-loop.ts',
            text: "        throw new SwarmError('Unavailable', error, { cause })\n",
            replacement: '',
          },
        ],
        noticedBy: {
          file: 'sim/cluster/notifications.test.ts',
          name: 'a channel that hangs delays no other',
        },
      },
    ],
  },
  {
    text: 'The heartbeat stops while the swarm has a problem',
    page: 'docs/monitoring.md',
    faults: [
      {
        name: 'the heartbeat goes on',
        edits: [
          {
            file: 'src/features/notifications/manager/heartbeat-loop.ts',
            text: 'id === heartbeatProblemId',
            replacement: 'id !== heartbeatProblemId',
          },
        ],
        noticedBy: {
          file: 'sim/cluster/notifications.test.ts',
          name: 'the heartbeat stops for each problem',
        },
      },
    ],
  },
]
