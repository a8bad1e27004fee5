import assert from 'node:assert/strict'
import type { ProxyConfig } from '../../../src/features/https/worker/traefik-config.js'
import { EngineApi } from '../../../src/worker/engine/api.js'
import { SimulatedEngine } from '../../../src/worker/engine/sim/engine.js'
import type { Executor } from '../../../src/worker/executor/interface.js'
import { SimExecutor } from '../../../src/worker/executor/sim/executor.js'
import type { Machine } from './machine.js'

interface TraefikFile {
  readonly http: {
    readonly services: Record<
      string,
      { loadBalancer?: { servers: unknown[] }; weighted?: { services: { name: string; weight: number }[] } }
    >
  }
}

export const runningContainer = ({ engine }: Machine, taskId: string) =>
  [...engine.containers()].find(({ spec, state }) => spec.name.endsWith(taskId) && state === 'running')

/** A Traefik that balances and counts the requests of one route. It outlives skepd. */
class SimulatedProxy {
  config: ProxyConfig
  #turns: { readonly name: string; readonly weight: number; due: number }[] = []
  readonly #counters = new Map<string, number>()
  readonly taskId: string

  constructor(taskId: string, config: ProxyConfig) {
    this.taskId = taskId
    this.config = config
  }

  load(config: ProxyConfig): void {
    this.config = config
    const { services } = (JSON.parse(config.text) as TraefikFile).http
    this.#turns = Object.values(services)
      .flatMap(({ weighted }) => weighted?.services ?? [])
      .map((one) => ({ ...one, due: 1 / one.weight }))
  }

  /** Sends a request to the task whose turn is due first, as Traefik does. @returns the status. */
  request(answer: (taskId: string) => number): number {
    const [next] = this.#turns.toSorted((a, b) => a.due - b.due)
    if (next === undefined) return 503
    next.due += 1 / next.weight
    const status = answer(next.name.split('-')[1] ?? '')
    const series = `traefik_service_requests_total{code="${status}",service="${next.name}@file"}`
    this.#counters.set(series, (this.#counters.get(series) ?? 0) + 1)
    return status
  }

  /** Whether a request would wait for a task that does not serve yet. */
  get holdsRequests(): boolean {
    const { services } = (JSON.parse(this.config.text) as TraefikFile).http
    return (
      this.#turns.length === 0 &&
      Object.entries(services).some(
        ([name, { loadBalancer }]) => !name.startsWith('skep-') && loadBalancer?.servers.length,
      )
    )
  }

  get metrics(): string {
    return [...this.#counters].map((pair) => pair.join(' ')).join('\n')
  }
}

/** The proxies of a simulated cluster. */
export class SimulatedProxies {
  readonly #all = new Map<string, readonly [Machine, SimulatedProxy]>()

  get running(): readonly (readonly [Machine, SimulatedProxy])[] {
    return [...this.#all.values()].filter(([machine, { taskId }]) => runningContainer(machine, taskId))
  }

  executorFor(machine: Machine): Executor {
    const executor = new SimExecutor(machine.engine)
    const controllerOf = executor.controller.bind(executor)
    executor.controller = (task, dependencies) => {
      const link = dependencies.linkProxy?.({
        api: new EngineApi(new SimulatedEngine(machine.env ?? assert.fail(), machine.engine)),
        taskDirectory: () => assert.fail(),
        endpoints: () => [],
      })
      const known = () => this.#all.get(task.id)?.[1]
      const reload = () => {
        const config = link instanceof machine.build.TraefikLink ? link.config() : undefined
        if (config !== undefined) {
          const proxy = known() ?? new SimulatedProxy(task.id, config)
          proxy.load(config)
          this.#all.set(task.id, [machine, proxy])
        }
        return Promise.resolve()
      }
      const metrics = () => Promise.resolve(known()?.metrics ?? '')
      return Object.assign(controllerOf(task, dependencies), {
        listening: reload,
        proxy: link && { reload, metrics, ask: () => Promise.resolve({ status: 200 }) },
      })
    }
    return executor
  }
}
