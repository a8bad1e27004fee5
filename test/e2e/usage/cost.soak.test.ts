import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import type { UsageHistory } from '../../../src/routes/schema/usage.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { StacksLab } from '../../lib/labs/stacks-lab.js'
import { needs } from '../../lib/needs.js'
import { writeFullWeek } from './full-week.js'

test(
  'a full history of twenty projects takes under 20 MB of memory and 100 MB of disk',
  { skip: needs('cli') },
  async (t) => {
    const { gaugeOf } = await installGauges(t)
    const cluster = await TestCluster.swarm(1)
    t.after(() => cluster.stop())
    const { skepd } = cluster.node(1)
    await (await StacksLab.deploy(skepd)).growTo(20)
    const services = (await skepd.request('GET', '/services')).json() as readonly { ID: string }[]

    async function restartAndMeasure() {
      await skepd.restart()
      const history = await eventually('the history', async () => {
        const read = (await skepd.request('GET', '/skep/v1/usage/history')).json() as UsageHistory
        // A swarm that is only seconds old has no step yet.
        return read.warnings.length === 0 && read.memoryBytes.some(Boolean) && read
      })
      return { history, bytes: await (await gaugeOf(skepd.pid)).usedBytes(true) }
    }
    const young = await restartAndMeasure()
    await skepd.terminate()
    await writeFullWeek(
      skepd.dataRoot,
      services.map(({ ID }) => ID),
    )
    const full = await restartAndMeasure()
    assert.equal(full.history.services.length, 100)
    assert.ok(full.history.marks.some(({ kind }) => kind === 'crash'))

    const paths = ['usage', 'raft/marks.sealed'].map((path) => join(skepd.dataRoot, 'swarm', path))
    const sizes = execFileSync('du', ['--total', '--block-size=1', ...paths], { encoding: 'utf8' })
    const diskMb = Number(/(\d+)\s+total/.exec(sizes)?.[1]) / 1e6
    const memoryMb = (full.bytes - young.bytes) / 1e6
    t.diagnostic(`${memoryMb.toFixed(1)} MB of memory, ${diskMb.toFixed(1)} MB of disk`)
    assert.ok(memoryMb > 1 && memoryMb < 20 && diskMb < 100)
  },
)
