import assert from 'node:assert/strict'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { createControl } from '../../../../src/manager/control/index.js'
import { createDeploymentLoop } from '../../../../src/manager/deployments/deployment-loop.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import { findStage } from '../../../../src/manager/orchestrator/status/stage.js'
import { explainTask, createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { fakeLogs } from '../../../lib/fakes/logs.js'
import { Harness, type Behaviour } from '../../../sim/orchestrator/harness.js'

const loops = [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop, createDeploymentLoop(fakeLogs)]

/** A stack in which `web` waits for `db`, on one node. Images are `db:VERSION` and `web:VERSION`. */
export class Shop {
  readonly h = new Harness({ loops, placement: false })
  readonly #dependency: Dependency

  private constructor(how: Partial<Dependency>) {
    this.#dependency = {
      serviceName: 'web',
      dependsOn: 'db',
      condition: 'healthy',
      required: true,
      restart: false,
      ...how,
    }
  }

  static async open(
    behaviours: Readonly<Record<string, Behaviour>>,
    how: Partial<Dependency> = {},
  ): Promise<Shop> {
    const shop = new Shop(how)
    for (const [image, behaviour] of Object.entries(behaviours)) shop.h.behaviours.set(image, behaviour)
    await shop.h.addNodes(1)
    return shop
  }

  /** @returns the changes of the deployment, such as `update web: starts 1 replica that is down`. */
  async deploy(db: string, web: string, dbSpec: ServiceSpec = {}, webSpec: ServiceSpec = {}) {
    const service = (Name: string, tag: string, more: ServiceSpec = {}): ServiceSpec => ({
      Name,
      Labels: { 'com.docker.stack.namespace': 'shop' },
      ...more,
      TaskTemplate: { ContainerSpec: { Image: `${Name}:${tag}` }, ...more.TaskTemplate },
    })
    const done = createControl(this.h.env, this.h.store).deployStack({
      name: 'shop',
      stack: {
        networks: [],
        configs: [],
        secrets: [],
        services: [service('web', web, webSpec), service('db', db, dbSpec)],
        dependencies: [this.#dependency],
      },
      prune: false,
      dryRun: false,
    })
    await this.h.run(5)
    const { changes } = await done
    return changes
      .filter(({ action }) => action !== 'keep')
      .map(({ action, name, note }) => `${action} ${name}${note === undefined ? '' : `: ${note}`}`)
  }

  id(name: string): string {
    return this.h.store.view.services.by('name', name)[0]?.id ?? ''
  }

  /** Returns the images of the service's running tasks. */
  running(name: string): readonly (string | undefined)[] {
    return this.h.running(this.id(name)).map(({ spec }) => spec.ContainerSpec?.Image)
  }

  /** Returns the states of the service's tasks, oldest first. */
  states(name: string): readonly TaskState[] {
    const tasks = this.h.tasks(this.id(name)).toSorted((a, b) => a.createdAtMs - b.createdAtMs)
    return tasks.map(({ status }) => status.state)
  }

  /** Returns the IDs of the service's running tasks. */
  runningIds(name: string): readonly string[] {
    return this.h.running(this.id(name)).map(({ id }) => id)
  }

  becomes(name: string, state: string): Promise<void> {
    return this.h.until(`${name} to be ${state}`, () => this.state(name).state === state)
  }

  state(name: string) {
    return computeServiceState(this.h.store.view, this.h.service(this.id(name)), this.h.store.clock.nowMs())
  }

  /** Returns the sequence of stages that a service has during `forMs`. */
  async stages(name: string, forMs: number): Promise<readonly string[]> {
    const seen: string[] = []
    for (let passedMs = 0; passedMs < forMs; passedMs += 250) {
      const { view, clock } = this.h.store
      const now = findStage(view, this.h.service(this.id(name)), clock.nowMs())
      if (now !== seen.at(-1)) seen.push(now)
      await this.h.run(250)
    }
    return seen
  }

  /** Output of `skep explain`. */
  async explain(name: string): Promise<string> {
    const [task] = this.h.live(this.id(name))
    assert.ok(task)
    const { signal } = new AbortController()
    return (await explainTask(this.h.env, this.h.store, task, signal)).summary
  }

  until(name: string, image: string): Promise<void> {
    return this.h.until(`${image} to run`, () => this.running(name).includes(image))
  }
}

export const succeeds: Behaviour = { endsAfterMs: 1000, endState: TaskState.Complete }
export const fails: Behaviour = { endsAfterMs: 1000, endState: TaskState.Failed }
export const once: ServiceSpec = { TaskTemplate: { RestartPolicy: { Condition: 'none' } } }
export const passesEarly: Behaviour = {
  reports: { container: { containerId: 'c', pid: 1, exitCode: 0, passedEarlyMs: 30_000 } },
}
