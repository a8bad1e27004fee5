/**
 * Everything that only a manager runs. Load it with `import()`, so that a worker never parses or keeps it.
 * `test/unit/worker-code.test.ts` checks that no static import leads here.
 */
export { createBackup } from './backup/backup.js'
export { unpackBackup } from './backup/restore.js'
export { bootstrapCluster } from './bootstrap.js'
export { planInit } from './init-request.js'
export { ManagerServer } from './manager-server.js'
export { Replica } from './replica.js'
