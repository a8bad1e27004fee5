import type { Feature } from '../feature.js'

/** Measures the CPU and memory of nodes and tasks. */
export const usage: Feature = {
  worker: async () => (await import('./worker/sampler.js')).usageOnWorker,
  routes: async () => (await import('./routes.js')).registerUsageRoute,
  metrics: async () => (await import('./metrics.js')).usageMetrics,
  commands: {
    usage: async () => (await import('./cli/command.js')).usageCommand,
  },
}
