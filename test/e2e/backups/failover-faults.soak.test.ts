import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { acknowledgeFailovers } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { useLeasedDatabase } from './leased-database.js'

suite(
  'pauses and leases without skepd',
  { skip: needs('cli', 'engine', 'podman', 'nftables', 'conda') },
  () => {
    const { lab, dataNode, untilReady } = useLeasedDatabase()

    /** Starts a backup, and suspends skepd in its pause. Returns false if the pause was too short to catch. */
    async function suspendDuringBackup(): Promise<boolean> {
      const { skepd, status } = await dataNode()
      const before = await lab.state('db.1')
      const reply = await lab.cluster.node(1).skepd.request('POST', '/skep/v1/backups/run?name=db')
      assert.equal(reply.status, 202, reply.text)
      const seen = await eventually(
        'the pause or the end of the backup',
        async () => {
          if ((await status()) === 'paused') return 'paused'
          const state = await lab.state('db.1')
          return state.activity === 'idle' && state
        },
        { isTimed: true },
      )
      if (seen === 'paused') skepd.signal('SIGSTOP')
      else assert.ok(seen.lastSuccessAt !== before.lastSuccessAt && seen.stoppedMs, JSON.stringify(seen))
      return seen === 'paused'
    }

    // The failover of the first round takes the database to the other engine.
    for (const round of [1, 2]) {
      test(`round ${round}: the watchdog ends the pause of a suspended skepd`, async (t) => {
        const { id, skepd, untilIs } = await dataNode()
        for (let misses = 0; !(await suspendDuringBackup()); misses++)
          assert.ok(misses < 5, 'the engine never showed the container as paused')
        await untilIs('running').finally(() => skepd.signal('SIGCONT'))
        await eventually('the end of the backup', async () => (await lab.state('db.1')).activity === 'idle')
        await lab.run('skep backup now db')
        t.diagnostic(`an undisturbed pause took ${(await lab.state('db.1')).stoppedMs} ms`)
        assert.equal((await dataNode()).id, id)
      })

      test(`round ${round}: a task that falls sick around a pause is still replaced`, async () => {
        const { host, id, untilIs } = await dataNode()
        for (const line of [`exec ${id} touch /sick`, `pause ${id}`, `unpause ${id}`])
          await host.docker.ok(line)
        await untilIs('exited')
        await eventually('its successor', () => lab.run('skep status'))
      })

      test(`round ${round}: no failover while the host answers, and one writer once it is cut off too`, async () => {
        await lab.run('skep backup now db')
        await untilReady()
        const { host, skepd, untilIs, status } = await dataNode()
        skepd.signal('SIGSTOP')
        await untilIs('exited')
        const shows = (text: RegExp) =>
          eventually(String(text), async () => text.test(await lab.run('skep status', 1)))
        await shows(/db.1 does not fail over: the host of node-. still answers/)
        host.cut('both')
        await shows(/db.1 has failed over/)
        assert.notEqual((await dataNode()).host, host)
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
