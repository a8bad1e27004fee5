import assert from 'node:assert/strict'
import { after, before, describe } from 'node:test'
import { importBusybox } from '../../lib/images/busybox.js'
import { eventually } from '../../lib/eventually.js'
import { engineSocketOf, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'

/** The command dies as a step begins, and in the next run once more while that step works. An upgrade first uploads. */
const killDelaysMs = (line: string) => [0, line.includes('upgrade') ? 5000 : 1000]

describe('"skep host" is killed at each step, and runs again', { skip }, () => {
  let lab: TutorialLab
  const step = labSteps(() => lab)
  const nodes = (number: number) =>
    lab
      .host(number)
      .run(
        `docker node inspect $(docker node ls -q) --format '{{.Description.Hostname}} {{.Status.State}} {{.Spec.Role}} {{index .Spec.Labels "skep.ssh"}}' | sort`,
      )
  const managers = (...numbers: number[]) =>
    numbers.map((n) => `host-${n} ready manager admin@10.201.0.${n}\n`).join('')

  /** Repeats a command until it ends by itself. Returns the steps at which it was killed. */
  async function interrupt(line: string, isDone = () => Promise.resolve(false)): Promise<string> {
    const kills = new Map<string, number>()
    for (let wasKilled = true; wasKilled && !(await isDone());) {
      wasKilled = false
      await lab.run(`${line} --yes`, {
        killAfterMs(piece) {
          const started = piece.match(/^admin@\S+: (?!waiting).*/gm) ?? []
          const counts = started.map((one) => kills.get(one) ?? 0)
          const delayMs = killDelaysMs(line)[Math.min(...counts)]
          if (delayMs === undefined) return undefined
          for (const one of started) kills.set(one, (kills.get(one) ?? 0) + 1)
          wasKilled = true
          return delayMs
        },
      })
    }
    return [...kills.keys()].join('\n')
  }

  before(async () => {
    lab = await TutorialLab.create()
    await lab.run(lab.commandOf('export PATH'))
    await lab.run(lab.commandOf('for host'))
  })
  after(() => lab?.stop())

  step('"add" starts a swarm', async () => {
    assert.match(
      await interrupt('skep host add admin@10.201.0.1'),
      /Docker[^]*\.deb[^]*socket[^]*groups[^]*new swarm/,
    )
    assert.equal(await nodes(1), managers(1))
    await importBusybox(engineSocketOf(lab.host(1)), [])
    await lab.run(
      'docker --context skep service create --quiet --no-resolve-image --name db --init --label skep.data=/d --mount src=data,dst=/d busybox sleep 9999',
    )
    await lab.run('skep exec -T db touch /d/order </dev/null')
  })

  step('hosts that come one by one become three managers, also if sudo wants a password', async () => {
    await lab.host(2).run("echo admin:sesame | chpasswd; sed -i 's/NOPASSWD:/PASSWD:/' /etc/sudoers.d/admin")
    const add = 'skep host add --yes admin@10.201.0.2'
    assert.match(await lab.run(add, { code: 1 }), /sudo wants a password/)
    assert.match(await lab.run(add, { code: 1, answer: 'wrong' }), /incorrect password/)
    assert.doesNotMatch(await lab.run(add, { answer: 'sesame' }), /sesame|become a manager/)
    assert.doesNotMatch(await lab.host(2).run('journalctl'), /sesame/)
    await lab.host(2).run("sed -i 's/PASSWD:/NOPASSWD:/' /etc/sudoers.d/admin")
    assert.match(await interrupt('skep host add admin@10.201.0.3'), /join[^]*become a manager/)
    assert.equal(await nodes(1), managers(1, 2, 3))
    for (const number of [2, 3]) await importBusybox(engineSocketOf(lab.host(number)), [])
  })

  step("another manager answers while the context's host does not", async () => {
    await lab.host(1).run('iptables -I INPUT -p tcp --dport 22 -j DROP')
    assert.match(await lab.run('skep exec -T db ls /d </dev/null'), /trying the manager ssh:[^]*\norder\n/)
    assert.match(await lab.run('skep swarm recover', { code: 1 }), /10\.201\.0\.1: ssh cannot log in/)
    await lab.host(1).run('iptables -D INPUT 1')
  })

  step('"upgrade" leaves no manager locked', async () => {
    await lab.host(1).run('docker swarm update --autolock')
    await lab.repack('7.1.0')
    await eventually('the status to be clear', () => lab.run('skep status'))
    assert.match(await interrupt('skep host upgrade --package ~'), /(upgrade the [^]*){3}/)
    for (const host of lab.hosts) assert.match(await host.run('docker version'), /7\.1\.0/)
    assert.equal(await nodes(1), managers(1, 2, 3))
    await lab.run('skep status')
  })

  step('"rm" moves the data and the context off a manager', async () => {
    const isGone = async () => !(await nodes(2)).includes('host-1')
    assert.match(await lab.run('skep host rm --dry-run host-1'), /data of db\.1 will move to host-/)
    assert.match(
      await interrupt('skep host rm host-1', isGone),
      /move the tasks[^]*context[^]*worker[^]*leave[^]*remove/,
    )
    assert.equal(await nodes(2), managers(2, 3))
    assert.equal(
      await lab.host(1).run('docker ps -q; docker info -f {{.Swarm.LocalNodeState}}'),
      'inactive\n',
    )
    assert.equal(await lab.run('skep exec -T db ls /d </dev/null'), 'order\n')
    assert.match(await lab.run('docker --context skep node ls'), /\* +host-[23]/)
    assert.match(await lab.run('skep host rm host-1', { code: 1 }), /host-1 is not in the swarm/)
  })

  step('the host can come back, and "rm" also removes it when it is dead', async () => {
    await lab.run('skep host add --yes admin@10.201.0.1')
    assert.equal(await nodes(2), managers(1, 2, 3))
    await lab.host(1).cutPower()
    await eventually('the node to be down', async () => (await nodes(2)).includes('host-1 down'))
    assert.match(await lab.run('skep host rm --yes host-1'), /host-1 does not respond/)
    assert.equal(await nodes(2), managers(2, 3))
  })
})
