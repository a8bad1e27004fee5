import type { Feature } from '../feature.js'

/** Copies images from node to node: those that have no registry, and those whose registry is down. */
export const images: Feature = {
  manager: async () => (await import('./manager/index.js')).imagesOnManager,
  worker: async () => (await import('./worker/index.js')).imagesOnWorker,
  routes: async () => (await import('./routes.js')).registerImageRoutes,
}
