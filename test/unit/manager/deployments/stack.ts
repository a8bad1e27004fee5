import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { authorizingControl } from '../../../../src/manager/access/index.js'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import type { ControlPart } from '../../../../src/manager/control/context.js'
import { createControl } from '../../../../src/manager/control/index.js'
import { findLastWorkingDeployment, stackHistory } from '../../../../src/manager/control/stack-history.js'
import { createDataSearchLoop } from '../../../../src/manager/data/search-loop.js'
import type { DeploymentCheck } from '../../../../src/manager/deployments/check.js'
import { createDeploymentLoop } from '../../../../src/manager/deployments/deployment-loop.js'
import { hasAutoRollback } from '../../../../src/manager/deployments/service-verdict.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import { listDeployments } from '../../../../src/manager/policy/deployments.js'
import { findProblems } from '../../../../src/manager/problems/index.js'
import { buildLeaderFacts } from '../../../../src/manager/problems/problem.js'
import { createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import type { ApiCaller } from '../../../../src/model/access/access.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import type { TaskStatus } from '../../../../src/model/objects.js'
import { pickNextStep } from '../../../../src/model/problems/problem-kinds.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { isDesired } from '../../../../src/model/tasks/task-predicates.js'
import { isPaused } from '../../../../src/model/services/update-state.js'
import type { Tx } from '../../../../src/store/store.js'
import { fakeLogs } from '../../../lib/fakes/logs.js'
import { Harness, type Behaviour } from '../../../sim/orchestrator/harness.js'
import { fails, once, succeeds } from '../orchestrator/shop.js'
import type { Control, ServiceAction } from '../../../../src/manager/control/interface.js'

/** Returns a service that is named after its image, such as `web:1`. */
export function service(Image: string, more: ServiceSpec = {}): ServiceSpec {
  const ContainerSpec = { Image, ...more.TaskTemplate?.ContainerSpec }
  return {
    Name: Image.split(':')[0] ?? '',
    ...more,
    Labels: { [stackLabel]: 'shop', ...more.Labels },
    TaskTemplate: { ...more.TaskTemplate, ContainerSpec },
  }
}

interface DeployOptions {
  readonly dryRun?: boolean
  readonly overlapsUpdates?: boolean
  /** True for a file without `failure_action`. */
  readonly rollsBack?: boolean
  readonly rollbackTo?: number
}

/** Starts a swarm of one node, for the stack `shop`. */
export async function openStack(
  t: TestContext,
  behaviours: Readonly<Record<string, Behaviour>> = {},
  checks: readonly DeploymentCheck[] = [],
  parts: readonly ControlPart[] = [],
) {
  const search = createDataSearchLoop(async (_, names) => names.map(() => ({ isLocal: true, exists: false })))
  const loops = [
    ...orchestratorLoops,
    search,
    createAllocatorLoop,
    createSchedulerLoop,
    createDeploymentLoop(fakeLogs, checks, parts),
  ]
  const h = new Harness({ loops, placement: false })
  t.after(() => h.stop())
  for (const [image, behaviour] of Object.entries(behaviours)) h.behaviours.set(image, behaviour)
  await h.addNodes(1)
  let caller: ApiCaller | undefined
  const control = () =>
    caller ? authorizingControl(h.env, h.store, {}, caller) : createControl(h.env, h.store)
  const written = async <T>(write: Promise<T>) => (await Promise.all([write, h.run(5)]))[0]
  await written(control().createNetwork({ spec: { Name: 'ingress', Driver: 'overlay', Ingress: true } }))
  const named = (name: string) => h.store.view.services.by('name', name)[0] ?? assert.fail(name)
  const attempt = () => listDeployments(h.store.view, 'shop').at(-1)?.attempt ?? assert.fail('no deployment')
  const history = () => stackHistory(h.store.view, 'shop')

  function begin(
    services: readonly ServiceSpec[],
    dependencies: readonly Dependency[] = [],
    leaveData: readonly string[] = [],
    { dryRun = false, overlapsUpdates = true, rollsBack = false, rollbackTo }: DeployOptions = {},
  ) {
    const composeServices = services.map(({ Name = '' }) => ({
      serviceName: Name,
      overlapsUpdates,
      overlapsRollbacks: true,
      ...(rollsBack && { rollsBack }),
    }))
    const networks = services
      .flatMap((one) => one.TaskTemplate?.Networks ?? [])
      .map(({ Target = '' }) => ({
        Name: Target,
        Labels: { [stackLabel]: 'shop' },
        ...(Target === 'inside' && { Internal: true }),
        ...(Target === 'fixed' && { IPAM: { Config: [{ Subnet: '172.20.0.0/24' }] } }),
      }))
    const stack = { networks, configs: [], secrets: [], services, dependencies, composeServices }
    return written(control().deployStack({ name: 'shop', stack, prune: true, leaveData, rollbackTo, dryRun }))
  }
  /**
   * Waits for the verdict, and returns it as `done` or `failed crashed web`. If the culprit's update has reacted, this has
   * `paused` or `rolled-back` in place of the cause.
   */
  async function verdict() {
    await h.until('a verdict', () => attempt().state !== 'running')
    const { state, cause } = attempt()
    if (cause === undefined) return state
    const [culprit] = state === 'failed' ? h.store.view.services.by('name', cause.serviceName) : []
    if (culprit?.updateStatus?.cause && isPaused(culprit)) return `failed paused ${cause.serviceName}`
    return `${state} ${culprit && hasAutoRollback(h.store.view, culprit) ? 'rolled-back' : cause.kind} ${cause.serviceName}`
  }
  const deploy = (...args: Parameters<typeof begin>) => begin(...args).then(verdict)
  /** As `skep rollback`. */
  function rollBack(
    leaveData: readonly string[] = [],
    rollbackTo = findLastWorkingDeployment(h.store.view, 'shop'),
  ) {
    const { services, dependencies, composeServices, number } =
      history().find((one) => one.number === rollbackTo) ?? assert.fail('no deployment has worked')
    const rollsBack = composeServices?.some((one) => one.rollsBack) === true
    return deploy(services, dependencies, leaveData, { rollsBack, rollbackTo: number })
  }
  function problems() {
    const time = { nowMs: h.store.clock.nowMs(), unixMs: h.env.nowMs() }
    return findProblems(buildLeaderFacts({ parts: [], managerStatus: () => undefined }, h.store.view, time))
      .open
  }
  return {
    h,
    begin,
    verdict,
    deploy,
    rollBack,
    attempt,
    history,
    problems,
    named,
    /** Makes the writes of `work` as a deployer that has these grants. Removes the user and the grants afterwards. */
    asDeployer: async <T>(grants: readonly string[], work: () => Promise<T>): Promise<T> => {
      const user = {
        id: 'ci',
        role: 'deploy',
        stacks: ['shop'],
        expiresAtMs: 2 ** 50,
        fingerprint: 'key',
      } as const
      const change = (write: (tx: Tx) => void) => written(h.store.update(write))
      await change((tx) => {
        tx.create('users', user)
        tx.create('stacks', { id: 'shop', grants, images: [] })
      })
      caller = { name: user.id, from: '', fingerprint: user.fingerprint }
      try {
        return await work()
      } finally {
        caller = undefined
        await change((tx) => {
          tx.remove('users', user.id)
          tx.remove('stacks', 'shop')
        })
      }
    },
    /** Lists the images of all running tasks. */
    running: () =>
      h.store.view.services
        .list()
        .flatMap(({ id }) => h.running(id).filter(({ status }) => !status.isStopped))
        .map(({ spec }) => spec.ContainerSpec?.Image ?? '')
        .sort(),
    /** Acts on one service, or on the whole stack. */
    operate: (action: ServiceAction, id?: string, dryRun = false, stopSeconds?: number) =>
      written(
        id
          ? control().operateService({ id, action, dryRun, stopSeconds })
          : control().operateStack({ name: 'shop', action, dryRun, stopSeconds }),
      ),
    /** Makes any other write. */
    write: <T>(change: (api: Control) => Promise<T>) => written(change(control())),
    create: (spec: ServiceSpec) => written(control().createService({ spec })),
    remove: (id: string) => written(control().removeService({ id })),
    update: (spec: ServiceSpec, rollback: 'none' | 'previous' = 'none') => {
      const { id, version } = named(spec.Name ?? '')
      return written(control().updateService({ id, version, spec, rollback, registryAuthFrom: 'spec' }))
    },
    /** Does what the next step of the only problem says. The last good release serves as the correction. */
    followRemedy: () => {
      const [problem, ...others] = problems()
      assert.deepEqual(others, [])
      const { text = '', command } = pickNextStep(problem?.remedies ?? []).at(-1) ?? {}
      if (command === undefined) {
        assert.match(text, /[Rr]epeat the deployment/)
        const good = history().find(({ number }) => number === attempt().lastGood) ?? assert.fail()
        return deploy(good.services, good.dependencies)
      }
      const [words, ...leaveData] = command.join(' ').split(' --leave-data ')
      assert.equal(words, 'skep rollback shop')
      return rollBack(leaveData)
    },
  }
}

/** Reports a new status for a service's task that runs, or else is about to, as its node would. */
export function endTask(
  { h, named }: Awaited<ReturnType<typeof openStack>>,
  name: string,
  status: Partial<TaskStatus>,
) {
  const { id } = named(name)
  const task = h.running(id)[0] ?? h.tasks(id).find(isDesired) ?? assert.fail(`${name} has no task`)
  return h.write((tx) =>
    tx.update('tasks', task.id, { status: { ...task.status, applied: { atMs: tx.clusterMs }, ...status } }),
  )
}

/** Reports `docker stop` of each container of a service, or `docker start`, as their nodes would. */
export async function stopContainers(
  { h, named }: Awaited<ReturnType<typeof openStack>>,
  name: string,
  isStopped = true,
) {
  const running = () => h.running(named(name).id)
  await h.until(`a container of ${name}`, () => running().length > 0)
  await h.stopContainers(running(), isStopped)
}

/** Deploys two releases of `web`, of which a failed migration holds the second one back. */
export async function holdBack(
  shop: Awaited<ReturnType<typeof openStack>>,
  web: (tag: number) => ServiceSpec,
) {
  shop.h.behaviours.set('migrate:1', succeeds).set('migrate:2', fails)
  const needs = {
    serviceName: 'web',
    dependsOn: 'migrate',
    condition: 'completed',
    required: true,
    restart: false,
  } as const
  for (const tag of [1, 2]) await shop.deploy([service(`migrate:${tag}`, once), web(tag)], [needs])
  assert.equal(shop.attempt().state, 'failed')
}
