import assert from 'node:assert/strict'
import { mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

const rounds = 15
/** Serves its host name, and leaves a file if another container has written since its own last write. */
const writer = `trap 'exit 0' TERM; httpd -h /etc
while hostname >/data/last; do sleep 0.1; grep -q $(hostname) /data/last || touch /data/two-writers; done`
const skip = needs('cli', 'engine', 'podman', 'nftables')

for (const engine of ['docker-20', 'docker', 'podman'] as const) {
  test(`a task survives 'docker restart' of its container on ${engine}`, { skip }, async (t) => {
    const cluster = await TestCluster.swarm([{ engine }])
    t.after(() => cluster.stop())
    const { hosts } = cluster
    const host = hosts.host(1)
    const { docker } = cluster.node(1)
    const data = join(host.dir, 'written')
    mkdirSync(data)
    await docker.ok('network create -d overlay app')
    const flags = `--network app -p 8000:80 --restart-delay 100ms --mount type=bind,src=${data},dst=/data`
    const line = `service create -d --no-resolve-image --name app ${flags} busybox sh -c`
    assert.equal((await docker.run([...line.split(' '), writer])).code, 0)

    const get = (address: string) => `busybox timeout 2 busybox wget -Y off -qO- http://${address}/hostname`
    const served = () =>
      eventually('the routing mesh', () => hosts.outside.exec('sh', '-c', get(`${host.address}:8000`)))
    const container = (await served()).trim()
    for (let round = 0; round < rounds; round++) {
      await host.docker.ok(`restart ${container}`)
      assert.equal((await served()).trim(), container)
    }
    assert.equal((await host.docker.ok(`exec ${container} ${get('app')}`)).trim(), container)
    assert.match(await docker.ok('service ps app --format {{.CurrentState}}'), /^Running .*\n$/)
    assert.deepEqual(readdirSync(data), ['last'])
  })
}
