// A process that writes to a Raft log as fast as it can, and prints each acknowledged write, until it is killed.
import { writeSync } from 'node:fs'
import { DatabaseThread } from '../../../src/env/db/database-thread.js'
import { Sealer } from '../../../src/env/db/index.js'
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { RaftDriver, raftLogSchema, SqliteLog } from '../../../src/raft/index.js'
import { noTransport } from '../../lib/fakes/memory-raft.js'

const [path = '', round = ''] = process.argv.slice(2)
const db = await DatabaseThread.open(path, { schema: raftLogSchema })
let next = 0

const driver = await RaftDriver.start(systemEnv(silentLog), {
  id: 'a',
  storage: new SqliteLog(db, Sealer.of(Buffer.alloc(32, 1))),
  stateMachine: {
    appliedIndex: 0,
    apply(index, _term, data) {
      const text = Buffer.from(data).toString()
      if (!text.startsWith(`${round}/`)) return
      // Print one line per acknowledged write. A kill can truncate only the last line.
      writeSync(1, `${index} ${text}\n`)
      setImmediate(propose)
    },
    snapshot: () => {
      throw new Error('not needed')
    },
    restore: () => Promise.reject(new Error('not needed')),
  },
  transport: noTransport,
  bootstrap: { context: '' },
  onFatal: (error) => {
    throw error
  },
})

function propose(): void {
  driver.propose(Buffer.from(`${round}/${next++}`))
}

const unsubscribe = driver.onLeadershipChange(({ isLeader }) => {
  if (!isLeader) return
  unsubscribe()
  for (let i = 0; i < 16; i++) propose()
})
