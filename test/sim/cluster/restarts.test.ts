import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latestClusterVersion } from '../../../src/model/cluster-version.js'
import { firstSeed, seedCount } from '../seeds.js'
import type { Cluster } from './cluster.js'
import { Invariants } from './invariants.js'
import type { Machine } from './machine.js'
import { Operator } from './operator.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }

/** Declares a test that starts with a swarm of one manager, and plays it with a few seeds. */
function history(name: string, play: (cluster: Cluster, operator: Operator) => Promise<void>): void {
  test(name, async () => {
    for (let seed = firstSeed; seed < firstSeed + seedCount(2); seed++) {
      const { failure } = await simulateHistory(seed, async (cluster) => {
        const operator = new Operator(cluster, new Invariants(cluster))
        await operator.init(build)
        await play(cluster, operator)
      })
      assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
    }
  })
}

/** Waits until the API lists this many voters. */
async function untilVoters(cluster: Cluster, count: number): Promise<void> {
  for (;;) {
    const leader = await cluster.leader?.node?.manager()
    if (leader?.members.list().filter(({ kind }) => kind === 'voter').length === count) return
    await pause(cluster.world, 1)
  }
}

/** Cuts the power of all machines. The ones that start again must elect a leader. */
async function restartOnly(cluster: Cluster, survivors: readonly (Machine | undefined)[]): Promise<void> {
  for (const machine of cluster.machines) machine.losePower()
  await Promise.all(survivors.map((machine) => cluster.start(machine ?? assert.fail())))
  assert.ok(await cluster.until(30_000, () => cluster.leader !== undefined), 'nobody is elected')
}

for (const role of ['witness', 'manager'] as const) {
  history(`the vote of a new ${role} survives a power loss of all machines`, async (cluster, operator) => {
    await operator.join(build, 'manager')
    await operator.join(build, role)
    await untilVoters(cluster, 3)
    await restartOnly(cluster, [cluster.leader, cluster.machines.at(-1)])
  })

  history(
    `the last manager does not wait for a removed ${role} after a power loss`,
    async (cluster, operator) => {
      await operator.join(build, role)
      await untilVoters(cluster, 2)
      const nodeId = cluster.machines.at(-1)?.membership?.identity.nodeId ?? ''
      const members = cluster.leader?.manager?.members ?? assert.fail()
      await members.remove(nodeId)
      await restartOnly(cluster, [cluster.leader])
    },
  )
}
