import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseKeyFile } from '../../../src/ca/index.js'
import { maxMarks } from '../../../src/features/usage/calls.js'
import {
  blockSteps,
  tiers,
  SampleHistory,
  wholeNode,
  type Values,
} from '../../../src/features/usage/history.js'
import { buildMark } from '../../../src/features/usage/manager/find-marks.js'
import { HistoryFiles } from '../../../src/features/usage/worker/history-files.js'
import { createDataSealer } from '../../../src/node/raft-store/data-key-rotation.js'
import { SealedFiles } from '../../../src/node/raft-store/sealed-files.js'
import { realEnv } from '../../lib/cluster/real-env.js'

/** Gives a stopped manager a history in which each step and each place for a mark is taken. Each service is a site. */
export async function writeFullWeek(dataRoot: string, serviceIds: readonly string[]): Promise<void> {
  const history = new SampleHistory()
  const files = new HistoryFiles(realEnv, join(dataRoot, 'swarm'), history)
  await files.load()
  const nowMs = Date.now()
  const measure = (): Values => ({
    nanoCpus: realEnv.randomInt(2e9),
    memoryBytes: realEnv.randomInt(2e9),
    requests: realEnv.randomInt(9000),
    errors: realEnv.randomInt(90),
  })
  for (const { stepMs, blocks } of tiers.toReversed()) {
    for (let age = blocks * blockSteps; age > 0; age--)
      history.add(nowMs - age * stepMs, new Map([wholeNode, ...serviceIds].map((id) => [id, measure()])))
  }
  await files.save()

  const marks = Array.from({ length: maxMarks }, (_, age) => {
    const id = serviceIds[age % serviceIds.length] ?? ''
    const text = `${id} exited with code 137 on node-1: out of memory (limit 512 MiB)`
    return buildMark(nowMs - age * 300_000, {
      kind: 'crash',
      key: `crash ${id}`,
      text,
      services: [{ id, name: id }],
    })
  })
  const keys = parseKeyFile(
    readFileSync(join(dataRoot, 'swarm/certificates/swarm-node.key'), 'utf8'),
    undefined,
  )
  assert.ok('key' in keys && keys.dataKey !== undefined)
  const sealer = createDataSealer(keys.dataKey, keys.pendingDataKey)
  const disk = new SealedFiles(realEnv.files, join(dataRoot, 'swarm/raft'), sealer)
  await disk.write('marks', JSON.stringify({ index: 0, marks: marks.reverse() }))
}
