import type { Feature } from '../feature.js'

/** Serves the services with the label `skep.http` through a proxy, and gets their certificates. */
export const https: Feature = {
  manager: async () => (await import('./manager/index.js')).httpsOnManager,
  worker: async () => (await import('./worker/index.js')).httpsOnWorker,
  routes: async () => (await import('./routes.js')).registerSiteRoutes,
  metrics: async () => (await import('./metrics.js')).siteMetrics,
  commands: {
    http: async () => (await import('./cli/command.js')).httpCommand,
  },
  upgrade: async () => (await import('./cli/own-proxy.js')).planProxyImage,
}
