import type { Feature } from '../feature.js'

/** Searches the logs of tasks by text and time. */
export const search: Feature = {
  worker: async () => (await import('./worker/index.js')).searchOnWorker,
  routes: async () => (await import('./routes.js')).registerSearchRoute,
}
