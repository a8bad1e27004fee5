/**
 * Exports all code that only managers need. Load it with `import()`, so that workers never parse it or hold it in
 * memory. `test/unit/worker-code.test.ts` checks that it is never imported statically.
 */
export { createBackup } from '../backup/backup.js'
export { unpackBackup } from '../backup/restore.js'
export { bootstrapCluster } from '../setup/bootstrap.js'
export { planInit } from '../setup/init-request.js'
export { ManagerServer } from './manager-server.js'
export { RaftStore } from '../raft-store/raft-store.js'
