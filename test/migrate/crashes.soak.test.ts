import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import {
  arm,
  crash,
  installTraps,
  switchCrashes,
  undoCrashes,
  withOneSwarm,
  type Crashes,
} from './crashes.js'
import { MigrationLab, untilListening } from './lab.js'

suite(
  'a migration that is interrupted',
  { skip: needs('debian', 'packages', 'current-docker', 'apt', 'conda') },
  () => {
    let lab: MigrationLab

    before(async () => {
      lab = await MigrationLab.create({ docker: '28.5', managers: 3, workers: 1 })
      await Promise.all(lab.hosts.map(installTraps))
      await lab.install()
    })
    after(() => lab?.stop())

    async function crashAtEachStep(number: number, flags: string, crashes: Crashes): Promise<void> {
      const victim = lab.host(number)
      const setOthers = (availability: string) =>
        lab.run(`docker node ls --format '{{.Hostname}}' | grep -vx host-${number} |
          xargs -n 1 docker node update --availability ${availability}`)
      const pauseOthers = async () => {
        const availabilities = await lab.run("docker node ls --format '{{.Availability}}'")
        assert.equal(availabilities, 'Active\n'.repeat(lab.hosts.length), 'the undo must resume all nodes')
        await setOthers('pause')
      }
      await arm(victim, crashes)
      await withOneSwarm(lab, async () => {
        for (const [step] of crashes) {
          // In `clean`, Docker schedules tasks again, and would move those of a host that boots slowly.
          const isScheduling = step === 'clean'
          await crash(lab, victim, flags, isScheduling ? pauseOthers : undefined)
          await victim.reboot()
          if (!isScheduling) continue
          await lab.untilShardsRun()
          await eventually('the managers', () => setOthers('active'))
        }
        // After a crash in its last step, an undo may end before the command runs again.
        const outcome = await lab.migrate(flags).catch((error: Error) => error.message)
        assert.match(outcome, /runs the swarm|not part of a migration/)
      })
    }

    for (const [number, name] of [
      [4, 'the host of the database'],
      [1, 'the coordinator'],
    ] as const) {
      test(`a switch continues after a power cut of ${name} in each step`, async () => {
        await crashAtEachStep(number, '--yes', switchCrashes)
        await lab.assertIntact('Skep')
      })

      test(`an undo continues after a power cut of ${name} in each step`, async () => {
        await crashAtEachStep(number, '--undo --yes', undoCrashes)
        await lab.assertIntact('Docker')
      })
    }

    for (const [at, [step, delayMs]] of switchCrashes.entries()) {
      test(`--undo works after a power cut in the step ${step}`, async () => {
        const victim = lab.host(4)
        await withOneSwarm(lab, async () => {
          await arm(victim, [[step, delayMs]])
          await crash(lab, victim, '--yes', () => victim.run(`touch /root/traps/refuse-${step}`))
          await victim.reboot()
          await untilListening(victim)
          // Another manager takes over in every second round.
          const coordinator = 1 + (at % 2)
          await eventually('all hosts to respond', () => lab.migrate('--undo --check', coordinator))
          const undone = lab.migrate('--undo --yes', coordinator)
          await eventually('the recall', () =>
            victim.run(`grep -c '"goal": "undo"' /var/lib/skep/migration/journal.json`),
          )
          await victim.run(`rm /root/traps/refuse-${step}`)
          assert.match(await undone, /Docker runs the swarm/)
        })
        await lab.assertIntact('Docker')
      })
    }

    test('a host that comes two minutes late keeps its tasks', async () => {
      const late = lab.host(4)
      const tasks = () =>
        lab.run("docker service ps shop_db -f desired-state=running --format '{{.ID}} {{.Node}}'")
      const before = await tasks()
      await withOneSwarm(lab, async () => {
        await arm(late, [['stop-tasks', 0]])
        await crash(lab, late, '--yes')
        await setTimeout(130_000)
        assert.match(
          await lab.run('docker version; docker node ls'),
          /Skep[^]*host-3 +Ready[^]*host-4 +Unknown/,
        )
        assert.equal(await tasks(), before)
        await late.reboot()
        assert.match(await lab.migrate(''), /Skep runs the swarm/)
      })
      assert.equal(await tasks(), before)
      await lab.assertIntact('Skep')
    })
  },
)
