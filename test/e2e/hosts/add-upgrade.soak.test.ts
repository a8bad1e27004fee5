import assert from 'node:assert/strict'
import { after, before, describe } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { importProxyImage, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'

const addAll = 'skep host add root@10.201.0.1 root@10.201.0.2 root@10.201.0.3'

describe('"skep host" on the servers of the tutorial', { skip }, () => {
  let lab: TutorialLab
  const ok = (line: string) => lab.run(line)
  const onAll = (script: string) => Promise.all(lab.hosts.map((host) => host.run(script)))
  const releases = () => onAll('skep --version | cut -d " " -f 3 | tr -d "\\n"')
  const containers = () => onAll('docker ps --quiet --no-trunc')

  const step = labSteps(() => lab)

  before(async () => {
    lab = await TutorialLab.create()
    await onAll('ufw disable')
    await ok(lab.commandOf('export PATH'))
  })
  after(() => lab?.stop())

  step('a plan changes nothing until the user agrees', async () => {
    assert.match(await lab.run(addAll, { code: 1, answer: 'n' }), /cancelled; nothing has changed/)
    const planFor = (ip: string) => ok(`skep host add --dry-run --advertise-addr ${ip} root@10.201.0.1`)
    assert.match(await planFor('10.201.0.11'), /WARNING: host-1 does not have the address/)
    assert.doesNotMatch(await planFor('10.201.0.1'), /WARNING/)
    assert.deepEqual(await onAll('command -v docker skep || true'), ['', '', ''])
    await ok(`${addAll} --yes`)
    await Promise.all(lab.hosts.map((host) => importProxyImage(host)))
    await ok(lab.commandOf('skep http on'))
  })

  step('a second run changes nothing, and a colleague gets only a context', async () => {
    const state = () => onAll('cat /var/log/dpkg.log; systemctl show -P InvocationID docker skepd')
    const before = await state()
    assert.match(await ok(addAll), /^Swarm: skep .*\nNothing to change\.\n+host-1: \d+ checks ok/)
    assert.match(await lab.run(`${addAll} --advertise-addr 10.201.0.11`, { code: 1 }), /only for a new swarm/)
    const colleague = await ok(
      `export DOCKER_CONFIG=~/colleague; ${addAll} --yes --format json 2>/dev/null && docker --context skep node ls`,
    )
    assert.deepEqual(colleague.match(/"kind": .*/g), ['"kind": "context",'])
    assert.deepEqual(await state(), before)
  })

  step("on a host in Docker's swarm mode, a manager only installs its own package", async () => {
    const host = await lab.boot()
    await host.run(
      'ufw disable; apt-get update; apt-get install --yes docker.io; command -v docker || apt-get install --yes docker-cli; docker swarm init',
    )
    const output = await lab.host(2).run('skep host add --yes root@10.201.0.4')
    assert.match(output, /install \/var\/cache\/skep\/skep_[^]*`skep migrate`/)
    assert.match(await host.run('docker node ls; skep --version'), /Leader[^]*skep version/)
    await host.run('docker swarm leave --force')
    await eventually('skepd to take over the engine', () =>
      host.run('docker -H unix:///var/lib/skep/skepd.sock info | grep "Swarm: inactive"'),
    )
  })

  step('a firewall stops a join, and the commands that the plan shows let it pass', async () => {
    const leader = (
      await ok("docker --context skep node ls --format '{{.Hostname}} {{.ManagerStatus}}'")
    ).match(/(\d) Leader/)
    const host = lab.host(Number(leader?.[1]))
    await host.run('ufw allow from 10.201.0.0/30; ufw --force enable')
    const failed = await lab.run('skep host add --yes root@10.201.0.4', { code: 1 })
    assert.match(failed, /10\.201\.0\.\d:2377 does not respond\. Open that port for 10\.201\.0\.4,/)
    await host.run(/^ {6}for ip in [^]*? done$/m.exec(failed)?.[0] ?? 'false')
    assert.match(await ok('skep host add --yes root@10.201.0.4'), /host-4: \d+ checks ok/)
    assert.doesNotMatch((await onAll('journalctl')).join(), /SWMTKN/)
    await eventually('the status to be clear', () => ok('skep status'))
  })

  step('an upgrade stops at the first host that fails', async () => {
    const before = await releases()
    await lab.repack(
      '7.0.0',
      `printf '#!/bin/sh\\necho no room; exit 1\\n' >DEBIAN/preinst && chmod 755 DEBIAN/preinst`,
    )
    const output = await lab.run('skep host upgrade --yes --package ~', { code: 1 })
    assert.equal(output.match(/^root@\S+: upgrade /gm)?.length, 1)
    assert.match(output, /no room[^]*The upgrade has stopped/)
    assert.deepEqual(await releases(), before)
    await eventually('the status to be clear', () => ok('skep status'))
  })

  step('an upgrade unlocks each manager, and keeps all containers', async () => {
    await ok('docker --context skep swarm update --autolock >/dev/null')
    await lab.repack('7.1.0')
    const before = await containers()
    assert.notEqual(before.join(''), '')
    const output = await ok('skep host upgrade --yes --package ~')
    assert.deepEqual(output.match(/(?<=: upgrade the )\w+/g), ['manager', 'manager', 'leader', 'worker'])
    assert.match(output, /: run `skep host upgrade --images`\nNothing to change/)
    assert.deepEqual(await releases(), ['7.1.0', '7.1.0', '7.1.0', '7.1.0'])
    assert.deepEqual(await containers(), before)
    assert.doesNotMatch(await ok('skep status'), /mixed/)
    assert.match(await ok('skep host upgrade --package ~'), /^Swarm: skep .*\nNothing to change/)
  })
})
