import { computed, signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { ResourceUsage, Usage } from '../../../src/routes/schema/usage.js'
import { get } from './http.js'
import type { Loaded } from './use.js'

export type { ResourceUsage }
export type Resources = Pick<Usage['tasks'][number], 'nanoCpus' | 'memoryBytes'>
export type Disk = NonNullable<Usage['nodes'][number]['disk']>

const minPauseMs = 5000
/** Each request makes the manager call every node. So the page waits this many times longer than a request takes. */
const pauseFactor = 10

/** The usage that the open page has selected with `useUsage`. */
export const usage = signal<Loaded<Usage>>({})

export const usageOfNode = computed(() => new Map(usage.value.data?.nodes.map((row) => [row.nodeId, row])))
export const usageOfTask = computed(() => new Map(usage.value.data?.tasks.map((row) => [row.taskId, row])))
export const usageOfService = computed(
  () => new Map(usage.value.data?.services.map((row) => [row.serviceId, row])),
)

/** Keeps `usage` up to date while the page is open and visible. @param query such as `node=ID`. */
export function useUsage(query = ''): void {
  useEffect(() => {
    let isOpen = true
    let timer: number | undefined
    async function load(): Promise<void> {
      const startMs = performance.now()
      if (!document.hidden) {
        const loaded = await get<Usage>(`/skep/v1/usage?${query}`).then(
          (data) => ({ data }),
          (error: unknown) => ({ error: (error as Error).message }),
        )
        if (!isOpen) return
        usage.value = loaded
      }
      const pauseMs = Math.max(minPauseMs, pauseFactor * (performance.now() - startMs))
      timer = window.setTimeout(() => void load(), pauseMs)
    }
    void load()
    return () => {
      isOpen = false
      clearTimeout(timer)
      usage.value = {}
    }
  }, [query])
}
