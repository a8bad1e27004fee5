import { Counter, Gauge, type Registry } from 'prom-client'
import type { Env } from '../../env/env.js'
import type { Backend } from '../../routes/backend.js'

/** Updates gauges just before a scrape reads them. */
export type Collect = (env: Env, backend: Backend) => void | Promise<void>

/** Creates a group of related gauges, and returns the function that updates them. */
export type Collector = (newGauge: NewGauge, newCounter: NewCounter) => Collect

export type NewGauge = <const L extends string = never>(
  name: string,
  help: string,
  labelNames?: readonly L[],
) => Gauge<L>

export type NewCounter = <const L extends string>(
  name: string,
  help: string,
  labelNames: readonly L[],
) => Counter<L>

export function countersOf(registry: Registry): NewCounter {
  return (name, help, labelNames) => new Counter({ name, help, labelNames, registers: [registry] })
}

export function gaugesOf(registry: Registry): NewGauge {
  return (name, help, labelNames = []) => new Gauge({ name, help, labelNames, registers: [registry] })
}
