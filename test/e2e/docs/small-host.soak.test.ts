// The tutorial on the smallest host that docs/reference/install.md names. systemd, sshd, Docker, skepd and all containers share it.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, suite } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { limitCgroup, memoryOfCgroup } from '../../lib/hosts/cgroups.js'
import { eventually } from '../../lib/eventually.js'
import { importImages, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'

/** About what the kernel leaves of a server with 1 GiB. */
const limitBytes = 1e9
const rounds = 10
/** The pause of each visitor between two pages. */
const readingMs = 700

/** Reads the kernel's log, because a container's count vanishes with its cgroup, and the machine's includes other tests. */
const oomKillsIn = (cgroup: string) =>
  execFileSync('dmesg', { encoding: 'utf8', maxBuffer: Infinity })
    .split('\n')
    .filter((line) => line.includes('oom-kill:') && line.includes(cgroup))
const megabytes = (bytes: number) => `${Math.round(bytes / 1e6)} MB`

suite('a host with 1 GB and one core', { skip }, () => {
  let lab: TutorialLab
  let sampler: NodeJS.Timeout | undefined
  const peak = { data: 0, withCode: 0 }
  const step = labSteps(() => lab)
  const visit = () =>
    lab.laptop
      .exec(
        'curl',
        ...`-fsS -m 60 --noproxy * --cacert ${lab.pebble.rootFile} --connect-to ::10.201.0.1: https://hello.test`.split(
          ' ',
        ),
      )
      .catch(String)

  /** Runs a command of the tutorial under traffic. @returns the errors of the visits. */
  async function underTraffic(start: string): Promise<readonly string[]> {
    const visits: string[] = []
    const over = new AbortController()
    const browse = async () => {
      for (; !over.signal.aborted; await wait(readingMs)) visits.push(await visit())
    }
    await Promise.all([lab.run(lab.commandOf(start)).finally(() => over.abort()), browse(), browse()])
    const errors = visits.filter((page) => !page.startsWith('Hello'))
    console.log(
      `${errors.length} of ${visits.length} visits failed. Peak: ${megabytes(peak.data)}, with code ${megabytes(peak.withCode)}`,
    )
    return errors
  }

  before(async () => {
    lab = await TutorialLab.create({ servers: 1 })
    const { cgroup } = lab.host(1)
    limitCgroup(cgroup, limitBytes)
    sampler = setInterval(() => {
      const { data, mapped } = memoryOfCgroup(cgroup)
      peak.data = Math.max(peak.data, data)
      peak.withCode = Math.max(peak.withCode, data + mapped)
    }, 100)
  })
  after(() => {
    clearInterval(sampler)
    return lab.stop()
  })

  step('runs the tutorial inside its limits', async () => {
    const host = lab.host(1)
    await lab.copyExample()
    await lab.run(`${lab.commandOf('skep host add')} --yes`)
    await importImages(host)
    await lab.deployProduction()
    assert.ok(memoryOfCgroup(host.cgroup).limit <= limitBytes)
    for (const pid of [
      'systemctl show -P MainPID skepd',
      'pgrep -o dockerd',
      'pgrep -o traefik',
      'pgrep -o postgres',
    ]) {
      const facts = await host.run(`cd /proc/$(${pid}) && cat status cgroup`)
      assert.match(facts, /^Cpus_allowed_list:\s0$/m, pid)
      // The path of a cgroup outside the host's own begins with `/..`.
      assert.doesNotMatch(facts, /:\/\.\./, pid)
    }
  })

  step(`deploys and backs up ${rounds} times under traffic, and the kernel kills nothing`, async () => {
    const errors: string[] = []
    for (let round = 1; round <= rounds; round++) {
      await lab.run(`sed -i 's/Hello[^,]*,/Hello ${round},/' app/page.sh`)
      errors.push(...(await underTraffic('skep deploy')))
      assert.match(await visit(), new RegExp(`^Hello ${round}, visitor`))
      // The tutorial stops its database for a backup, so some of these visits fail.
      await underTraffic('skep backup now')
      await eventually('the database to run again', async () => (await visit()).startsWith('Hello'))
      assert.deepEqual(oomKillsIn(lab.host(1).cgroup), [])
    }
    assert.deepEqual(errors, [])
    await eventually('a good status', () => lab.run('skep status'))
  })
})
