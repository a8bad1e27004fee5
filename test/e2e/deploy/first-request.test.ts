import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables')

test('a published port answers as soon as `up --wait` or `start` has returned', { skip }, async (t) => {
  const cluster = await TestCluster.swarm([{ engine: 'docker' }])
  t.after(() => cluster.stop())
  const [host, { outside }] = [cluster.hosts.host(1), cluster.hosts]
  // A slow `nft` widens the gap between the store and the kernel.
  const script = `cp "$(command -v nft)" /run/nft
    printf '#!/bin/sh\\nsleep 0.3; exec /run/nft "$@"' >/run/slow; chmod +x /run/slow
    mount --bind /run/slow "$(command -v nft)"`
  await host.exec('sh', '-ec', script)
  const file = join(host.dir, 'compose.yaml')
  const web = { image: 'whoami', ports: ['8000:80'], stop_signal: 'SIGKILL' }
  const write = (service: object) =>
    writeFileSync(file, JSON.stringify({ name: 'shop', services: { web: service } }))
  write(web)
  const run = async (command: string) => {
    const { code, stderr } = await skep(cluster.node(1), ['--file', file, ...command.split(' ')])
    assert.equal(code, 0, stderr)
  }
  const answers = async () => (await outside.ask(host.address, 8000, 'tcp', 5000)) !== undefined

  assert.equal(await answers(), false)
  for (const command of ['up --wait', 'stop', 'start']) {
    await run(command)
    assert.equal(await answers(), command !== 'stop', command)
  }

  await t.test('also if the container already runs, but has yet to open its port', async () => {
    await run('stop')
    write({ ...web, command: ['sh', '-c', 'sleep 4; exec /whoami 80'] })
    await run('up --detach')
    await run('up --no-recreate --wait')
    assert.equal(await answers(), true)
  })
})
