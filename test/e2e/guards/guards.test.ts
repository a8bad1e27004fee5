// The daemon guards data and access, whichever client asks. Each row is tried with each client that can ask for it.
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { needs } from '../../lib/needs.js'
import { dataGuards } from './data.js'
import { deploymentGuards } from './deployments.js'
import { fileGuards } from './files.js'
import { clients, Scene, type Guard } from './guard.js'
import { labelGuards } from './labels.js'
import { limitGuards } from './limits.js'
import { removalGuards } from './removal.js'

const guards: readonly Guard[] = [
  dataGuards,
  deploymentGuards,
  fileGuards,
  labelGuards,
  limitGuards,
  removalGuards,
].flat()

suite('guards', { skip: needs('cli', 'docker-py') }, () => {
  let shared: TestCluster
  before(async () => (shared = await TestCluster.swarm(1)))
  after(() => shared.stop())

  for (const [row, guard] of guards.entries()) {
    for (const client of clients) {
      const attempt = guard.attempts[client]
      if (typeof attempt === 'string') continue

      test(`${guard.name}: ${client}`, async (t) => {
        const cluster = guard.nodes === undefined ? shared : await TestCluster.swarm(guard.nodes)
        if (cluster !== shared) t.after(() => cluster.stop())
        const scene = new Scene(cluster, `row${row}-${client}`)
        await guard.prepare?.(scene)

        const { ok, text } = await attempt(scene)

        assert.equal(ok, guard.refusal === undefined, text)
        if (guard.refusal !== undefined) assert.match(text, guard.refusal)
        await guard.check(scene)
      })
    }
  }
})
