import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { acknowledgeFailovers, BackupLab } from '../lib/backup-lab.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'

suite(
  'pauses and leases without skepd',
  { skip: needs('cli', 'engine', 'podman', 'nftables', 'conda') },
  () => {
    const lab = new BackupLab()

    /** The database's node and container, as they are now. */
    async function home() {
      const { host, id } = await lab.task('db')
      const status = async () =>
        ((await host.request('GET', `/containers/${id}/json`)).json() as { State: { Status: string } }).State
          .Status
      const untilIs = (wanted: string) => eventually(wanted, async () => (await status()) === wanted)
      return { host, id, status, untilIs, skepd: lab.cluster.node(host.number).skepd }
    }

    const untilReady = () =>
      eventually('the lease', async () => !(await lab.run('skep status')).includes('fail over'))

    before(async () => {
      await lab.boot([{ engine: 'docker' }, { engine: 'docker' }, { engine: 'podman' }])
      await lab.cluster.init()
      for (const number of [2, 3]) await lab.cluster.join(number, 'worker')
      await lab.follow('skep backup target')
      await lab.run(`docker service create -q --no-resolve-image --name db --stop-signal KILL --constraint node.role==worker \
      -l skep.backup=@yearly -l skep.backup.mode=pause -l skep.failover=1m --mount src=data,dst=/data \
      --health-cmd 'test ! -e /sick' --health-interval 2s busybox sh -c 'while sleep 0.2; do date >>/data/log; done'`)
    })
    after(() => lab.stop())

    test('by hand: a restore waits until the host that is cut off has stopped its task', async (t) => {
      await lab.run('skep backup now db')
      await untilReady()
      const { host, skepd, status } = await home()
      host.cut('both')
      skepd.signal('SIGSTOP')
      await eventually('the advice', async () =>
        (await lab.run('skep status', 1)).includes('skep volume restore data'),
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

    test('by hand: a node that lacks a mounted file does not get the data', async (t) => {
      const { host } = await home()
      const file = '/run/db.conf'
      await host.exec('touch', file)
      await lab.run(
        `docker service update -q --no-resolve-image --mount-add type=bind,src=${file},dst=/conf,readonly db`,
      )
      await eventually('the warning', async () =>
        /could not fail over now: node-. lacks the path/.test(await lab.run('skep status')),
      )
      host.cut('both')
      await eventually('the advice', async () =>
        (await lab.run('skep status', 1)).includes('skep volume restore data'),
      )
      const output = await lab.run('skep volume restore data', 1).finally(() => host.heal())
      t.diagnostic(output)
      assert.match(output, /Nothing was replaced.\ndb.1 cannot run on node-.*db.conf/)
      await eventually('a green status', () => lab.run('skep status'))
      assert.equal((await home()).host, host)
      await lab.run('docker service update -q --no-resolve-image --mount-rm /conf db')
    })

    // The failover of the first round takes the database to the other engine.
    for (const round of [1, 2]) {
      test(`round ${round}: the watchdog ends the pause of a suspended skepd`, async () => {
        const { id, skepd, untilIs } = await home()
        await lab.cluster.node(1).skepd.request('POST', '/skep/v1/backups/run?name=db')
        await untilIs('paused')
        skepd.signal('SIGSTOP')
        await untilIs('running').finally(() => skepd.signal('SIGCONT'))
        await eventually('the end of the backup', async () => (await lab.state('db.1')).activity === 'idle')
        await lab.run('skep backup now db')
        assert.equal((await home()).id, id)
      })

      test(`round ${round}: a task that falls sick around a pause is still replaced`, async () => {
        const { host, id, untilIs } = await home()
        for (const line of [`exec ${id} touch /sick`, `pause ${id}`, `unpause ${id}`])
          await host.docker.ok(line)
        await untilIs('exited')
        await eventually('its successor', () => lab.run('skep status'))
      })

      test(`round ${round}: no failover while the host answers, and one writer once it is cut off too`, async () => {
        await lab.run('skep backup now db')
        await untilReady()
        const { host, skepd, untilIs, status } = await home()
        skepd.signal('SIGSTOP')
        await untilIs('exited')
        const shows = (text: RegExp) =>
          eventually(String(text), async () => text.test(await lab.run('skep status', 1)))
        await shows(/db.1 does not fail over: the host of node-. still answers/)
        host.cut('both')
        await shows(/db.1 has failed over/)
        assert.notEqual((await home()).host, host)
        assert.equal(await status(), 'exited')
        await eventually(
          'a new backup',
          async () => (await lab.state('db.1')).lastRestore?.recovery?.step === 'ended',
        )
        host.heal()
        skepd.signal('SIGCONT')
        await lab.run(acknowledgeFailovers)
        await Promise.race([
          eventually('a green status', () => lab.run('skep status')),
          skepd.exit().then((code) => assert.fail(`skepd has exited with ${code}:\n${skepd.log()}`)),
        ])
      })
    }
  },
)
