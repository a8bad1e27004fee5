import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { engineSocketOf, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'
import {
  createService,
  importWhoami,
  offerAgain,
  offerPackage,
  readBootIds,
  requestReboot,
  standbyProject,
  withFirmware,
} from './patch-lab.js'

const numbers = [1, 2, 3]
const everyMs = 100

/** Asks a question, and ends the SSH session of the command that installs it. */
const hostileUpdate = `read -r answer || true
kill $(pgrep -f '^sshd(-session)?: admin')
sleep 2`

/** Lists the processes that run a deleted library, except this test's own logins. */
const listStale = (library: string) =>
  `for maps in $(grep -ls '/${library}[.]so.* (deleted)' /proc/[0-9]*/maps); do ps -o args= -p $(echo $maps | cut -d / -f 3); done |
  grep -vE '^sshd-session: |systemd --user|sd-pam' || true`

describe('"skep host patch" on three servers', { skip }, () => {
  let lab: TutorialLab
  const step = labSteps(() => lab)
  const onAll = (script: string) => Promise.all(lab.hosts.map((host) => host.run(script)))
  const docker = (line: string) => lab.run(`docker --context skep ${line}`)
  const patch = (flags = '', options = {}) =>
    withFirmware(lab, () => lab.run(`skep host patch --yes ${flags}`, { timeoutMs: 900_000, ...options }))
  const listNodes = () =>
    docker(
      `node inspect host-1 host-2 host-3 -f '{{.Spec.Availability}}{{index .Spec.Labels "skep.patching"}}'`,
    )

  before(async () => {
    lab = await TutorialLab.create()
    await lab.run(lab.commandOf('export PATH'))
    await onAll('ufw allow from 10.201.0.0/30')
    await lab.run('skep host add --yes admin@10.201.0.1 admin@10.201.0.2 admin@10.201.0.3', {
      timeoutMs: 900_000,
    })
    for (const host of lab.hosts) {
      await importWhoami(host)
      await importAppImage(engineSocketOf(host), 'postgres:15')
      await offerPackage(host, 'probe', 1)
      await host.run('apt-get update; apt-get install probe; echo mine >/etc/probe.conf')
    }
    await lab.run(createService('web', '--replicas 3 --publish 8080:80'))
    await lab.run(createService('db', '--publish 8081:80 --mount src=rows,dst=/data'))
    await lab.run("skep exec -T db sh -c 'echo row >/data/rows'")
    writeFileSync(join(lab.home, 'shop.yaml'), standbyProject)
    await lab.run('skep -f ~/shop.yaml deploy')
    await eventually('a protected database', () => lab.run('skep status'))
  })
  after(() => lab?.stop())

  step('servers without updates stay as they are, but a mirror that is down is an error', async () => {
    assert.match(await lab.run('skep host patch'), /Nothing to change/)
    await lab.host(2).run('echo deb http://127.0.0.1:9/debian trixie main >/etc/apt/sources.list.d/down.list')
    assert.match(await lab.run('skep host patch', { code: 1 }), /host-2: [^]*Failed to fetch/)
    await lab.host(2).run('rm /etc/apt/sources.list.d/down.list')
  })

  step('services that run a library which another program has replaced restart without a drain', async () => {
    const [host, bootIds] = [lab.host(2), await readBootIds(lab)]
    await host.run('apt-get install --reinstall libssl3t64')
    assert.match(await host.run(listStale('libcrypto')), /sshd/)
    const output = await patch()
    assert.match(output, /0\.2: restart ssh, systemd[^]*Patched 1 server/)
    assert.doesNotMatch(output, /\d: drain$/m)
    assert.equal(await host.run(listStale('libcrypto')), '')
    assert.deepEqual(await readBootIds(lab), bootIds)
  })

  step(
    'a new libc6 reboots each server and moves no data, while the others answer every request',
    async (t) => {
      for (const host of lab.hosts) {
        await offerPackage(host, 'probe', 2, hostileUpdate)
        await offerPackage(host, 'skep', 9)
        await offerAgain(host, 'libc6')
      }
      const plan = await lab.run('skep host patch --dry-run')
      assert.match(plan, /2 updates \(libc6, probe\)[^]* db\.1\.\w+ will wait[^]*No replica of db will run/)
      assert.match(plan, /its standby on host-\d takes over/)
      // A database that has been copied has a new file of this name.
      const listData = () =>
        onAll(
          `cd /var/lib/docker/volumes; ls; find . -name PG_VERSION -path '*/base/1/*' -printf '%i %C@\\n'`,
        )
      const data = await listData()
      const bootIds = await readBootIds(lab)

      const options = { everyMs, timeoutMs: 5000 }
      const startedMs = performance.now()
      const loads = numbers.map((n) =>
        [8080, 8081].map((port) => lab.laptop.load(`10.201.0.${n}`, port, 'tcp', options)),
      )
      const lines: { text: string; atMs: number }[] = []
      const killAfterMs = (text: string) => void lines.push({ text, atMs: performance.now() - startedMs })
      const output = await patch('', { killAfterMs })
      const timeOf = (n: number, what: string) =>
        lines.find(({ text }) => text.includes(`10.201.0.${n}: ${what}`))?.atMs ?? assert.fail(what)

      const unexpected = []
      for (const n of numbers) {
        const [web = assert.fail(), db = assert.fail()] = await Promise.all(
          (loads[n - 1] ?? []).map((stop) => stop()),
        )
        const isOutsideReboot = ({ atMs }: { atMs: number }) =>
          atMs < timeOf(n, 'reboot for') - 1000 || atMs > timeOf(n, 'done')
        for (const [name, { asked, failures }] of Object.entries({ web, db }))
          t.diagnostic(
            `${name} at host-${n}: ${failures.length} of ${asked} requests failed, ${failures.filter(isOutsideReboot).length} outside that host's reboot`,
          )
        unexpected.push(...web.failures.filter(isOutsideReboot))
      }
      assert.deepEqual(unexpected, [])

      assert.match(output, /reboot for the replaced files of [^]*Patched 3 servers/)
      assert.deepEqual(await onAll(listStale('libc')), ['', '', ''])
      assert.deepEqual(await listData(), data)
      assert.equal(new Set([...bootIds, ...(await readBootIds(lab))]).size, 6)
      for (const facts of await onAll(
        "cat /etc/probe.conf; dpkg-query -Wf '${Version} ${Status}\\n' probe skep",
      ))
        assert.match(facts, /^mine\n2 install ok installed\n0\.\S+ install ok installed\n$/)
      assert.equal(await listNodes(), 'active\nactive\nactive\n')
      assert.match(await lab.run('skep exec -T db cat /data/rows'), /^row$/m)
      await eventually('a replica on each host', async () =>
        (await onAll('docker ps -q -f name=^web')).every((ids) => ids !== ''),
      )
      assert.match(await lab.run('skep host patch'), /Nothing to change/)
    },
  )

  step('the status mentions a pending reboot, and stays green', async () => {
    await lab.host(3).run(requestReboot)
    await eventually('the warning', async () =>
      (await lab.run('skep status')).includes('warning: on host-3: a reboot is pending for probe'),
    )
    assert.doesNotMatch(await lab.run('skep status web'), /reboot/)
  })

  step('a refused reboot, or Ctrl+C, leaves the server active and its services running', async () => {
    await lab.host(3).run('systemctl mask --runtime reboot.target')
    const bootIds = await readBootIds(lab)
    assert.match(await patch('', { code: 1 }), /3: drain\n[^]*the drain has ended[^]*refused to reboot/)
    assert.equal(await listNodes(), 'active\nactive\nactive\n')
    await lab.run('skep status')

    // As a terminal does, this sends the signal to `ssh` too.
    const interrupt = `setsid skep host patch --yes >~/log 2>&1 &
      until grep -q '3: drain$' ~/log; do sleep 0.05; done; /bin/kill -INT -- -$!; wait $!; echo code $?; cat ~/log`
    assert.match(await lab.run(interrupt), /code 1[^]*the drain has ended[^]*interrupted by SIGINT/)
    assert.equal(await listNodes(), 'active\nactive\nactive\n')
    await lab.run('skep status')
    assert.deepEqual(await readBootIds(lab), bootIds)
    await lab.host(3).run('systemctl unmask --runtime reboot.target')
  })

  step(
    'a drained node stays drained, and a paused one gets its data service back after a new Docker',
    async () => {
      for (const n of [2, 3])
        await lab.run(
          createService(`pinned-${n}`, `--constraint node.hostname==host-${n} --mount src=v${n},dst=/data`),
        )
      await docker('stack rm shop')
      await lab.run('skep drain --wait host-3')
      await docker('node update --availability pause host-2')
      await docker('swarm update --autolock >/dev/null')
      await offerAgain(lab.host(2), 'docker.io')
      const readEngineId = () => lab.host(2).run('systemctl show -P InvocationID docker')
      const [engineId, bootIds] = [await readEngineId(), await readBootIds(lab)]

      assert.match(await patch(), /10\.201\.0\.2: drain\n.*: install docker\.io\n[^]*Patched 2 servers/)
      assert.notEqual(await readEngineId(), engineId)
      const hasRebooted = (await readBootIds(lab)).map((id) => !bootIds.includes(id))
      assert.deepEqual(hasRebooted, [false, false, true])
      assert.equal(await listNodes(), 'active\npause\ndrain\n')
      assert.notEqual(await lab.host(2).run('docker ps -q -f name=^pinned-2'), '')

      await docker('swarm update --autolock=false')
      for (const n of [2, 3]) await docker(`node update --availability active host-${n}`)
      await eventually('a green status', () => lab.run('skep status'))
    },
  )

  step('it stops at a server that does not return, and a second run continues', async () => {
    await onAll(requestReboot)
    const bootIds = await readBootIds(lab)
    const output = await lab.run('skep host patch --yes --no-move-data --timeout 40s', { code: 1 })
    assert.match(output, /has not come back from its reboot[^]*The patching has stopped/)
    assert.equal(output.match(/\d: drain$/gm)?.length, 1)
    assert.match(await lab.run('skep status', { code: 1 }), /node host-\d is being patched/)
    assert.match(await lab.run('skep host patch --yes --timeout 1s', { code: 1 }), /the node is not ready/)

    assert.match(await patch('--no-move-data'), /end the drain of an earlier run[^]*Patched 3 servers/)
    assert.equal(new Set([...bootIds, ...(await readBootIds(lab))]).size, 6)
    assert.equal(await listNodes(), 'active\nactive\nactive\n')
  })

  step("needrestart restarts sshd after an update, but skepd only without the package's file", async () => {
    const host = lab.host(1)
    await host.run(`export NEEDRESTART_SUSPEND=1
apt-get install --yes --no-install-recommends needrestart
apt-get install --reinstall libc6`)
    async function listRestarted(): Promise<readonly string[]> {
      const units = ['ssh', 'docker', 'skepd']
      const readIds = () =>
        Promise.all(units.map((unit) => host.run(`systemctl show -P InvocationID ${unit}`)))
      const ids = await readIds()
      await host.run('needrestart -l -r a')
      const later = await readIds()
      return units.filter((_, at) => later[at] !== ids[at])
    }
    assert.deepEqual(await listRestarted(), ['ssh'])
    await host.run('rm /etc/needrestart/conf.d/skep.conf')
    assert.ok((await listRestarted()).includes('skepd'))
  })
})
