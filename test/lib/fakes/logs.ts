import type { LogBatch, LogSelector } from '../../../src/model/logs/logs.js'

/** Stands in for the nodes' logs. Each task has written one line: `log of ID`. */
export async function* fakeLogs({ taskIds }: LogSelector): AsyncGenerator<LogBatch> {
  for (const taskId of taskIds) {
    const source = { taskId, serviceId: '', nodeId: '', stream: 'stdout', attrs: {} } as const
    yield { messages: [{ source, timestampNs: 0n, data: Buffer.from(`log of ${taskId}\n`) }] }
  }
}
