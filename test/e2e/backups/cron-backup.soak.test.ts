import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'

const [, example = ''] = /```yaml\n(.*?)```/s.exec(readFileSync('docs/cron.md', 'utf8')) ?? []
const skip = needs('cli', 'engine', 'nftables', 'apt')

test(
  'the pg_dump of docs/cron.md runs on schedule, and follows the volume of its database',
  { skip },
  async (t) => {
    const cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker-20' }], {
      async prepare({ all }) {
        await Promise.all(all.map(({ socketPath }) => importAppImage(socketPath, 'postgres')))
        for (const { docker } of all) await docker.ok('tag postgres postgres:15')
      },
    })
    t.after(() => cluster.stop())
    const { hosts } = cluster
    const manager = cluster.node(1)
    const ok = async (line: string) => {
      const { code, stdout, stderr } = await skep(manager, line.split(' '))
      assert.equal(code, 0, stdout + stderr)
      return stdout
    }
    const deploy = (schedule: string) => {
      const file = join(manager.skepd.dir, 'compose.yaml')
      writeFileSync(file, example.replace('0 3 * * *', `'${schedule}'`))
      return ok(`deploy shop -c ${file}`)
    }
    /** Runs a shell script in the database's container. @returns the number of its host, and the output. */
    const inDatabase = (script: string) =>
      eventually('the database', async () => {
        for (const { docker, number } of hosts.all) {
          const id = (await docker.ok('ps -q -f name=shop_db')).trim()
          if (id !== '') return { number, text: await docker.ok(`exec -i ${id} sh -e`, script) }
        }
        return undefined
      })
    const insert = (word: string) =>
      inDatabase(
        `psql -h 127.0.0.1 -U postgres -c "create table if not exists words (w text); insert into words values ('${word}')"`,
      )
    const dump = async () => (await inDatabase('cat /dumps/dump.sql')).text

    await deploy('0 0 29 2 *')
    const dataNode = await insert('before')
    assert.equal(await ok('run shop_backup'), 'saved\n')
    assert.match(await dump(), /^before$/m)

    // The image has a VOLUME, which the job does not need.
    assert.doesNotMatch(await ok('volume ls'), /shop_backup_/)

    const other = 3 - dataNode.number
    await ok(`volume move shop_data ${cluster.node(other).name}`)
    assert.equal((await insert('after')).number, other)
    assert.match(await dump(), /^before$/m)
    await deploy('* * * * *')
    const lastRun = await eventually('the scheduled run', async () => {
      const { services } = (
        await manager.skepd.request('GET', '/skep/v1/status?name=shop_backup')
      ).json() as SwarmState
      const ended = services[0]?.cron?.lastRun
      return ended !== undefined && ended.iteration > 1 && ended
    })
    t.diagnostic(JSON.stringify(lastRun))
    assert.equal(lastRun.result, 'succeeded')
    assert.ok(Date.parse(lastRun.startedAt) % 60_000 < 10_000, `the run started at ${lastRun.startedAt}`)
    assert.match(await dump(), /^before\nafter$/m)
  },
)
