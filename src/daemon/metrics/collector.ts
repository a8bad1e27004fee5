import { Gauge, type Registry } from 'prom-client'
import type { Env } from '../../env/env.js'
import type { Backend } from '../../routes/backend.js'

/** Brings gauges up to date, right before they are written out. */
export type Collect = (env: Env, backend: Backend) => void | Promise<void>

/** Makes the gauges of one subject. */
export type Collector = (newGauge: NewGauge) => Collect

export type NewGauge = <const L extends string = never>(
  name: string,
  help: string,
  labelNames?: readonly L[],
) => Gauge<L>

export function gaugesOf(registry: Registry): NewGauge {
  return (name, help, labelNames = []) => new Gauge({ name, help, labelNames, registers: [registry] })
}
