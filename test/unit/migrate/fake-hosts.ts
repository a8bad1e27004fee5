import assert from 'node:assert/strict'
import { StepRunner } from '../../../src/migrate/host/step-runner.js'
import { Order, type SavedOrder } from '../../../src/migrate/order.js'
import { isManager, planSwitch } from '../../../src/migrate/plan/survey.js'
import { runClean, runSwitch, runUndo } from '../../../src/migrate/procedures.js'
import type { Goal, HostStep, MigrationPlan } from '../../../src/migrate/protocol.js'
import { sleep } from '../../../src/env/env.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { FakeDocker, tasksFor } from './fake-docker.js'
import { aPlan, fakeApi } from './fixture.js'

export interface FakeHost {
  readonly id: string
  readonly stepMs: number
  /** The swarm that it would join after a boot. */
  swarm: 'docker' | 'skep' | 'none'
  journal: MigrationPlan | undefined
  /** Undefined while the host is down. */
  runner: StepRunner | undefined
}

const swarmAfter: Partial<Record<HostStep, FakeHost['swarm']>> = {
  'stop-docker': 'none',
  'start-skep': 'skep',
  'leave-skep': 'none',
  'start-docker': 'docker',
}
const tickMs = 700

/** Three managers and a worker, which note each step that comes too early. `m1` coordinates, and is the fastest. */
export class FakeHosts {
  readonly env = new SimulatedEnv()
  readonly docker: FakeDocker
  readonly hosts: readonly FakeHost[]
  /** The steps that have ended, as `STEP NODE`. */
  readonly steps: string[] = []
  /** The warnings that steps will return, by `STEP NODE`. */
  readonly warnings = new Map<string, readonly string[]>()
  /** Runs before and after each step of a host, and after each change of the coordinator's journal. */
  onMoment: (name: string, host?: FakeHost) => void = () => undefined
  order: Order | undefined
  /** The result of `runSwitch`. */
  changes: readonly string[] = []
  /** The objects that Skep has imported. */
  readonly imported: FakeDocker['objects']
  readonly #plan: MigrationPlan
  readonly #faults: string[] = []
  #saved: SavedOrder | undefined
  #isVerified = false
  #hasStopped = false

  constructor(docker = new FakeDocker()) {
    this.docker = docker
    this.#plan = aPlan(planSwitch(docker))
    this.imported = structuredClone(docker.objects)
    this.hosts = this.#plan.hosts.map(({ nodeId: id }, at) => ({
      id,
      stepMs: 100 + 400 * at,
      swarm: 'docker',
      journal: undefined,
      runner: undefined,
    }))
    for (const host of this.hosts) this.boot(host)
  }

  host(id: string): FakeHost {
    return this.hosts.find((host) => host.id === id) ?? assert.fail(id)
  }

  /** Creates the state after a switch, without running one. */
  assumeSwitched(): void {
    for (const { Spec } of this.docker.objects.nodes) Spec.Availability = 'pause'
    for (const host of this.hosts)
      for (const step of ['prepare', 'stop-tasks', 'start-skep'] as const) this.#apply(host, step, this.#plan)
    this.#hasStopped = true
  }

  /** Gives an order, which replaces the current one. */
  give(goal: Goal, skipped: readonly string[] = []): void {
    const plan = { ...this.#plan, goal, id: goal }
    const taskIds = this.imported.tasks.map(({ ID }) => ID)
    this.#saved = { plan, done: [], skipped, taskIds, warnings: [], isEarly: !this.#hasStopped }
    this.restartCoordinator()
  }

  /** Advances time until the order has ended, or at most by `limitMs`. @returns whether it has ended. */
  async run(limitMs = 25_000): Promise<boolean> {
    for (let ms = 0; ms < limitMs && this.order?.progress.isDone !== true; ms += tickMs) {
      await this.env.advanceAsync(tickMs)
      if (this.#dockerHasMajority) this.docker.orchestrate()
    }
    assert.deepEqual(this.#faults, [])
    return this.order?.progress.isDone === true
  }

  restartCoordinator(): void {
    this.#killCoordinator()
    const alive = () => assert.ok(this.order === order)
    const order: Order = new Order(this.env, this.#saved ?? assert.fail(), {
      save: async (saved) => {
        await Promise.resolve().then(alive)
        this.#saved = saved
        this.onMoment(`saved ${saved.done.at(-1)}`)
      },
      getCalls: ({ nodeId }) =>
        Promise.resolve({
          inventory: () => assert.fail(),
          step: ({ step, plan }) => {
            alive()
            this.#expect(this.#saved?.done.includes(`${step} ${nodeId}`) !== true, `${step} is repeated`)
            this.#expect(nodeId !== 'w1' || plan.digests.length === 0, 'a worker gets digests')
            return (this.host(nodeId).runner ?? assert.fail('the host is down')).run('m1', step, plan)
          },
        }),
    })
    const daemons = {
      env: this.env,
      dockerd: fakeApi((...request) => (alive(), this.#dockerd(...request))),
      skepd: fakeApi((_method, url) => this.#skepd(url)),
    }
    const drive = async () => {
      if (order.plan.goal === 'switch') this.changes = await runSwitch(order, daemons)
      else await (order.plan.goal === 'undo' ? runUndo(order, daemons) : runClean(order))
      order.end()
    }
    this.order = order
    drive().catch((error: unknown) => this.#expect(this.order !== order, String(error)))
  }

  kill(host: FakeHost): void {
    host.runner = undefined
    if (host.id === 'm1') this.#killCoordinator()
  }

  boot(host: FakeHost): void {
    const runner: StepRunner = new StepRunner(this.env, {
      currentPlan: () => host.journal,
      managerIds: () => Promise.resolve(['m1']),
      perform: async (step, plan) => {
        const alive = () => assert.ok(host.runner === runner)
        this.onMoment(`before ${step} ${host.id}`, host)
        alive()
        this.#check(host, step, plan)
        await sleep(this.env, host.stepMs).then(alive)
        this.#apply(host, step, plan)
        this.onMoment(`after ${step} ${host.id}`, host)
        alive()
        return this.warnings.get(`${step} ${host.id}`)
      },
    })
    host.runner = runner
    if (host.id === 'm1' && this.#saved !== undefined) this.restartCoordinator()
  }

  #killCoordinator(): void {
    this.order?.stop()
    this.order = undefined
  }

  get #present(): readonly FakeHost[] {
    return this.hosts.filter(({ id }) => this.#saved?.skipped.includes(id) !== true)
  }

  get #dockerHasMajority(): boolean {
    const managers = this.#plan.hosts.filter(isManager).map(({ nodeId }) => this.host(nodeId))
    return managers.filter((host) => host.swarm === 'docker' && this.#present.includes(host)).length >= 2
  }

  #expect(condition: boolean, fault: string): void {
    if (!condition) this.#faults.push(fault)
  }

  #check(host: FakeHost, step: HostStep, plan: MigrationPlan): void {
    const others = this.#present.filter((other) => other !== host)
    const haveDone = (earlier: HostStep, some = others) =>
      some.every(({ id }) => this.steps.includes(`${earlier} ${id}`))
    const isPaused = this.docker.objects.nodes.every(({ Spec }) => Spec.Availability !== 'active')
    const conditions: Partial<Record<HostStep, boolean>> = {
      'stop-tasks': isPaused && this.#isVerified && others.every(({ journal }) => journal?.id === plan.id),
      'stop-docker': haveDone('stop-tasks', [host]),
      'start-skep': host.swarm !== 'docker' && (host.id !== 'm1' || !this.#dockerHasMajority),
      'leave-skep':
        haveDone('recall') &&
        haveDone(
          'pause-skep',
          others.filter(({ id }) => id !== 'w1'),
        ),
      'attach-containers':
        plan.goal === 'undo'
          ? !isPaused && this.#dockerHasMajority
          : host.swarm === 'skep' && this.host('m1').swarm === 'skep',
      'check-containers': haveDone('attach-containers', [host]),
      'start-docker': this.#present.every(({ swarm }) => swarm !== 'skep'),
      clean: host.id !== 'm1' || others.every(({ journal }) => journal === undefined),
    }
    this.#expect(conditions[step] ?? true, `${step} comes too early on ${host.id}`)
    if (step === 'stop-tasks') this.#hasStopped = true
  }

  #apply(host: FakeHost, step: HostStep, plan: MigrationPlan): void {
    this.steps.push(`${step} ${host.id}`)
    if (step === 'prepare' || step === 'recall') host.journal = plan
    if (step === 'clean') host.journal = undefined
    if (step === 'stop-tasks') this.docker.stopTasks(host.id)
    if (step !== 'leave-skep' || host.swarm === 'skep') host.swarm = swarmAfter[step] ?? host.swarm
  }

  #dockerd(method: string, url: URL, body?: object): unknown {
    assert.ok(this.host('m1').swarm === 'docker' && this.#dockerHasMajority, 'the swarm has no leader')
    if (url.pathname === '/swarm')
      this.#isVerified = this.#present.every(({ journal }) => journal !== undefined)
    return this.docker.respond(method, url, body)
  }

  #skepd(url: URL): unknown {
    assert.ok(this.host('m1').swarm === 'skep', 'this node is not a swarm manager')
    const [, kind, id = ''] = url.pathname.split('/')
    if (kind === 'tasks') return tasksFor(url, this.imported.tasks)
    return {
      ...this.docker.node(id),
      Status: { State: this.host(id).swarm === 'skep' ? 'ready' : 'unknown' },
    }
  }
}
