import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { backupSteps } from '../../../src/model/objects.js'
import type { VolumeMoveResponse } from '../../../src/routes/schema/local-volumes.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { firstSeed } from '../../sim/seeds.js'

const dataNode = 3
const maxStopMs = 15_000
/** The time for an election and the start of a task. */
const marginMs = 20_000
/** The volume has the file `running` exactly while the service runs. */
const server = `trap "sleep 0.5; rm /d/running; exit" TERM; date >/d/started; touch /d/running; sleep 9999 & wait`

suite(
  'a backup that loses its leader, its node or its bucket',
  { skip: needs('cli', 'engine', 'nftables', 'conda') },
  () => {
    const lab = new BackupLab()
    const leader = () =>
      eventually(
        'a leader',
        async () =>
          (await lab.cluster.list(dataNode)).findIndex((line) => line.endsWith('leader')) + 1 || undefined,
      )
    const untilAllAreReady = () =>
      eventually('all managers', async () =>
        (await lab.cluster.list(dataNode)).every((line) => /ready active (leader|reachable)/.test(line)),
      )

    async function moveLeaderAway(): Promise<void> {
      while ((await leader()) === dataNode) {
        await lab.cluster.node(dataNode).skepd.restart()
        await untilAllAreReady()
      }
    }

    /** Each fault returns the function that repairs it. */
    const faults = {
      async leader(number: number) {
        await lab.cluster.node(number).skepd.kill()
        return () => lab.cluster.node(number).skepd.restart()
      },
      async node() {
        await lab.cluster.node(dataNode).skepd.restart('SIGKILL')
        return () => Promise.resolve()
      },
      async bucket() {
        await lab.bucket.kill()
        return () => lab.bucket.start(lab.hosts.outside)
      },
    }

    /** Each step meets one fault. Three consecutive seeds cover all pairs. */
    const faultsAt = (step: number) =>
      Object.entries(faults).filter((_, at, all) => (firstSeed + step) % all.length === at)

    before(async () => {
      await lab.boot([1, 2, 3].map(() => ({ engine: 'docker' })))
      await lab.cluster.init()
      for (const number of [2, 3]) await lab.cluster.join(number, 'manager')
      await lab.follow('skep backup target')
      const labels = `-l skep.backup=@yearly -l skep.backup.mode=stop -l skep.backup.max-stop=${maxStopMs}ms -l skep.backup.paths=all -l 'skep.backup.before=sleep 0.3'`
      const flags = `-d --no-resolve-image --name db --constraint node.hostname==node-${dataNode} --mount src=data,dst=/d`
      await lab.run(`docker service create ${flags} ${labels} busybox sh -c '${server}'`)
      await eventually('the record', () => lab.state('db.1'))
      await lab.run('skep backup now db')
    })
    after(() => lab.stop())

    for (const [at, step] of backupSteps.entries()) {
      for (const [victim, inject] of faultsAt(at)) {
        test(`kill -9 of the ${victim} in the step ${step}`, async (t) => {
          if (victim === 'leader') await moveLeaderAway()
          const leading = await leader()
          const activity = async () => (await lab.state('db.1', dataNode)).activity
          await lab.cluster.node(dataNode).skepd.request('POST', '/skep/v1/backups/run?name=db')
          // Poll without a pause, because some steps are short.
          for (let now = ''; backupSteps.findIndex((one) => one === now) < at;) {
            now = await activity()
            if (now === 'idle') assert.fail(`the backup has ended early: ${await lab.run('skep backup ls')}`)
          }
          const startMs = performance.now()
          const repair = await inject(leading)
          await eventually(
            'the service',
            async () => !['stopping', 'copying changes'].includes(await activity()) && lab.task('db'),
          )
          const tookMs = Math.round(performance.now() - startMs)
          t.diagnostic(`the service runs ${tookMs} ms after the fault`)
          assert.ok(tookMs < maxStopMs + marginMs)
          await repair()
          await untilAllAreReady()
          await eventually('the end of the run', async () => (await activity()) === 'idle')
        })
      }
    }

    for (const [victim, inject] of faultsAt(backupSteps.length)) {
      test(`a restore outlasts kill -9 of the ${victim}`, async () => {
        if (victim === 'leader') await moveLeaderAway()
        const [leading, { skepd }] = [await leader(), lab.cluster.node(dataNode)]
        await lab.inTask('db', 'touch /d/newer')
        const started = await skepd.request('POST', '/skep/v1/backups/restore-volumes', {
          body: { volumes: ['data'] },
        })
        const path = `/skep/v1/volume-moves/${(started.json() as VolumeMoveResponse).id}`
        const state = async () => ((await skepd.request('GET', path)).json() as VolumeMoveResponse).state
        await eventually('the copy', async () => (await state()) !== 'checking')
        const repair = await inject(leading)
        await repair()
        await untilAllAreReady()
        await eventually('the restore', async () => (await state()) === 'done')
        await eventually(
          'the end of its recovery',
          async () =>
            ((await skepd.request('GET', path)).json() as VolumeMoveResponse).recovery?.step === 'ended',
        )
        assert.doesNotMatch(await lab.inTask('db', 'ls /d'), /newer/)
      })
    }

    test('every listed copy was made while the service was stopped', async (t) => {
      await lab.run('skep backup now db')
      const find = (host: string) => lab.restic('services/db', `find --quiet --host ${host} running`)
      assert.match(await find('unfinished'), /running/)
      assert.equal(await find('skep'), '')
      t.diagnostic(await lab.run('skep backup ls data'))
    })
  },
)
