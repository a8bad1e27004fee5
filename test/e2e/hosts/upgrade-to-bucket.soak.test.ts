// Two managers of Skep 0.1.0, which knew no `skep.witness`, upgrade and give their backup target a vote.
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { importBusybox } from '../../lib/images/busybox.js'
import { engineSocketOf, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'
import { buildPackageOf, findRelease } from '../../lib/release/history.js'
import { importRestic } from '../../lib/servers/bucket.js'

suite("an upgrade from 0.1.0 to the bucket's vote", { skip }, () => {
  let lab: TutorialLab
  const step = labSteps(() => lab)

  before(async () => {
    const packages = buildPackageOf(findRelease('0.1.0'))
    lab = await TutorialLab.create({ servers: 2, bucket: 'minio', hasDisks: true })
    cpSync(packages, join(lab.home, 'release'), { recursive: true })
    await Promise.all(lab.hosts.map((host) => host.run('ufw disable')))
  })
  after(() => lab?.stop())

  step('0.1.0 sets up two managers with backups, and refuses the label', async () => {
    await lab.run('dpkg-deb --extract ~/release/*.deb ~/release/files')
    await lab.run('export PATH=~/release/files/usr/bin:$PATH')
    await lab.run('skep host add --yes --package ~/release root@10.201.0.1 root@10.201.0.2')
    for (const host of lab.hosts) {
      await importRestic(engineSocketOf(host))
      await importBusybox(engineSocketOf(host), [])
    }
    await lab.run('docker --context skep node promote host-2')
    await lab.run(`skep backup target ${lab.bucket.url} --credentials ~/bucket.ini --key-file ~/backup.key`)
    await lab.run('skep backup now')
    await lab.run(`export PATH=${lab.source}/bin:$PATH`)
    assert.match(await lab.run('skep label skep.witness=bucket', { code: 1 }), /skep\.witness/)
  })

  step('this build upgrades them, and accepts the label at once', async (t) => {
    await lab.run('skep host upgrade --yes')
    await lab.run('skep label skep.witness=bucket')
    const status = await lab.run('skep status')
    t.diagnostic(status)
    assert.match(status, /managers 2 of 2 and the bucket, can lose 1/)
  })

  step('either server runs a new service while the other has no power', async () => {
    for (const [lost, survivor] of [lab.hosts, lab.hosts.toReversed()]) {
      assert.ok(lost && survivor)
      await lost.disk?.flush()
      await lost.cutPower()
      await eventually('a write', () => survivor.run('docker network create -d overlay $(hostname)'))
      await survivor.run(
        'docker service create --no-resolve-image --constraint node.hostname==$(hostname) busybox sleep 9999',
      )
      await lost.reboot()
      await eventually('its return', async () => (await lost.run('skep status')).includes('can lose 1'))
    }
  })
})
