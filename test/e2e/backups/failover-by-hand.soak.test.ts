import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { useLeasedDatabase } from './leased-database.js'

suite(
  'restores of a database whose host is cut off',
  { skip: needs('cli', 'engine', 'podman', 'nftables', 'conda') },
  () => {
    const { lab, dataNode, untilReady } = useLeasedDatabase()

    test('a restore waits until the host that is cut off has stopped its task', async (t) => {
      await lab.run('skep backup now db')
      await untilReady()
      const { host, skepd, status } = await dataNode()
      host.cut('both')
      skepd.signal('SIGSTOP')
      await eventually('the remedy', async () =>
        (await lab.run('skep status', 1)).includes('skep host rm --lost'),
      )
      assert.equal(await status(), 'running')
      const other = lab.hosts.host(host.number === 2 ? 3 : 2)
      const [output, oldTask] = await Promise.all([
        lab.run('skep volume restore data'),
        eventually('the new task', async () => (await other.containersOf('db')).length > 0).then(status),
      ]).finally(() => {
        host.heal()
        skepd.signal('SIGCONT')
      })
      t.diagnostic(output)
      assert.equal(oldTask, 'exited')
      assert.match(
        output,
        /db.1 loses what it wrote after .*Waiting until .*Restored data .*Making a new backup/s,
      )
      await untilReady()
    })

    test('a node that lacks a mounted file does not get the data', async (t) => {
      const { host } = await dataNode()
      const file = '/run/db.conf'
      await host.exec('touch', file)
      await lab.run(
        `docker service update -q --no-resolve-image --mount-add type=bind,src=${file},dst=/conf,readonly db`,
      )
      await eventually('the warning', async () =>
        /could not fail over now: node-. lacks the path/.test(await lab.run('skep status')),
      )
      host.cut('both')
      await eventually('the remedy', async () =>
        (await lab.run('skep status', 1)).includes('skep host rm --lost'),
      )
      const output = await lab.run('skep volume restore data', 1).finally(() => host.heal())
      t.diagnostic(output)
      assert.match(output, /Nothing was replaced.\ndb.1 cannot run on node-.*db.conf/)
      await eventually('a green status', () => lab.run('skep status'))
      assert.equal((await dataNode()).host, host)
      await lab.run('docker service update -q --no-resolve-image --mount-rm /conf db')
    })
  },
)
