// Restores the backups that earlier releases wrote. Their certificates expire, as those in any old backup do, so nothing
// here may depend on their age.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  frozenVersions,
  recordedOrder,
  recordingOf,
  type RecordedSwarm,
} from '../../lib/cluster/recorded-swarm.js'
import { eventually } from '../../lib/eventually.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables', 'apt', 'conda')

for (const version of frozenVersions()) {
  // The earlier recordings lack the stack `tools`.
  const services = `shop_db\nshop_report\nshop_web\nskep-http\n${version >= 3 ? 'tools_idle\n' : ''}`
  test(`this build rebuilds a swarm from the backups of cluster version ${version}`, { skip }, async (t) => {
    const lab = new BackupLab()
    t.after(() => lab.stop())
    execFileSync('tar', ['-xzf', recordingOf(version), '-C', lab.directory, '--no-same-owner'])
    cpSync(join(lab.directory, 'bucket'), lab.bucket.directory, { recursive: true })
    await lab.boot([{ engine: 'docker' }, { engine: 'docker' }])
    const listServices = () => lab.run("docker service ls --format '{{.Name}}'")

    const swarm = JSON.parse(readFileSync(join(lab.directory, 'swarm.json'), 'utf8')) as RecordedSwarm
    lab.laptop.write('unlock.key', swarm.unlockKey)
    await lab.run('skep swarm restore swarm.backup --key-file unlock.key --advertise-addr 10.201.0.1')
    assert.equal(await listServices(), services)
    await lab.run('docker swarm leave --force')

    await lab.follow('skep swarm restore --from')
    assert.equal(await listServices(), services)
    assert.match(await lab.run('skep backup ls shop_data'), /^\S+Z .* stacks\/shop .* shop_data$/m)

    await lab.follow('docker node rm --force')
    await lab.hosts.host(2).docker.ok('tag busybox shop:1')
    await lab.cluster.join(2, 'worker')
    await eventually('the worker', async () => /node-2 +Ready/.test(await lab.run('docker node ls')))
    assert.match(await lab.run('skep volume restore --lost'), /^Restored shop_data on node-2: .*verified/m)
    assert.equal(await lab.inTask('shop_db', 'cat /data/orders'), recordedOrder)
  })
}
