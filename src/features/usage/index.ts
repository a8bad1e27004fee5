import type { Feature } from '../feature.js'

/** Measures what nodes and tasks use, and keeps a week of it, with marks for what has happened. */
export const usage: Feature = {
  manager: async () => (await import('./manager/mark-recorder.js')).usageOnManager,
  worker: async () => (await import('./worker/index.js')).usageOnWorker,
  routes: async () => (await import('./routes.js')).registerUsageRoutes,
  metrics: async () => (await import('./metrics.js')).usageMetrics,
  commands: {
    usage: async () => (await import('./cli/command.js')).usageCommand,
  },
}
