import { computed, signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { get } from './http.js'
import type { Loaded } from './use.js'

export interface ResourceUsage {
  readonly used?: number
  readonly reserved: number
  readonly limit?: number
}

export type Resources = Readonly<Record<'nanoCpus' | 'memoryBytes', ResourceUsage>>
export type Disk = Readonly<Record<'freeBytes' | 'totalBytes', number>>

interface Usage {
  readonly nodes: readonly (Resources & { readonly nodeId: string; readonly disk?: Disk })[]
  readonly services: readonly (Resources & { readonly serviceId: string })[]
  readonly tasks: readonly (Resources & { readonly taskId: string })[]
  readonly history: Readonly<Record<keyof Resources, readonly number[]>> & { readonly stepSeconds: number }
  readonly warnings: readonly string[]
}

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
