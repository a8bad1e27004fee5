import { computed, signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type {
  ResourceUsage,
  Usage,
  UsageHistory,
  UsageMark,
  usageOperation,
} from '../../../src/routes/schema/usage.js'
import { poll, type Loaded } from './use.js'
import { call } from './http.js'
import type { QueryOf } from '../../../src/routes/schema/infer.js'

export type { ResourceUsage, UsageHistory, UsageMark }
export type Resources = Pick<Usage['tasks'][number], 'nanoCpus' | 'memoryBytes'>
export type Disk = NonNullable<Usage['nodes'][number]['disk']>

const minPauseMs = 5000

/** The usage that the open page has selected with `useUsage`. */
export const usage = signal<Loaded<Usage>>({})

export const usageOfNode = computed(() => new Map(usage.value.data?.nodes.map((row) => [row.nodeId, row])))
export const usageOfTask = computed(() => new Map(usage.value.data?.tasks.map((row) => [row.taskId, row])))
export const usageOfService = computed(
  () => new Map(usage.value.data?.services.map((row) => [row.serviceId, row])),
)

/** Keeps `usage` up to date while the page is open and visible. */
export function useUsage({ name, node, lastHour }: Partial<QueryOf<typeof usageOperation>> = {}): void {
  useEffect(() => {
    const read = () => call('GET /skep/v1/usage', { query: { name, node, lastHour } })
    const stop = poll(read, minPauseMs, (loaded) => (usage.value = loaded))
    return () => {
      stop()
      usage.value = {}
    }
  }, [name, node, lastHour])
}
