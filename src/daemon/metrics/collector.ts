import type { Counter, Gauge } from 'prom-client'
import type { Env } from '../../env/env.js'
import type { Backend } from '../../routes/backend.js'

/** Sets gauges just before a scrape reads them. All gauges are reset before each scrape. */
export type Collect = (env: Env, backend: Backend) => void | Promise<void>

/** Creates a group of related gauges, and returns the function that updates them. */
export type Collector = (newGauge: NewMetric<'gauge'>, newCounter: NewMetric<'counter'>) => Collect

type NewMetric<Kind> = <const L extends string = never>(
  name: string,
  help: string,
  labelNames?: readonly L[],
) => Kind extends 'gauge' ? Gauge<L> : Counter<L>

export const nodeLabelNames = ['node_id', 'hostname'] as const
export const nanosPerCpu = 1e9
