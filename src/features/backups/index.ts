import type { Feature } from '../feature.js'

/** Saves the services' data and the swarm's state with restic, and restores them. */
export const backups: Feature = {
  manager: async () => (await import('./manager/index.js')).backupsOnManager,
  worker: async () => (await import('./worker/index.js')).backupsOnWorker,
  routes: async () => (await import('./routes.js')).registerBackupRoutes,
  metrics: async () => (await import('./metrics.js')).backupMetrics,
  commands: {
    backup: async () => (await import('./cli/command.js')).backupCommand,
    'swarm restore': async () => (await import('./cli/restore-swarm.js')).restoreCommand,
    'volume restore': async () => (await import('./cli/restore-volumes.js')).restoreVolumesCommand,
  },
  upgrade: async () => (await import('./cli/upgrade.js')).planResticImage,
}
