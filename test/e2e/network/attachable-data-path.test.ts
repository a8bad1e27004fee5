import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { enterOwnNetwork } from '../../lib/runner/own-network.js'
import { commandsOf } from '../../lib/clients/page-commands.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { assertOpensShell } from '../../lib/clients/terminal.js'

const skip = needs('cli', 'engine', 'nftables')
if (skip === false) enterOwnNetwork(import.meta.url)

test('standalone containers are connected to the data path', { skip }, async (t) => {
  const dockerd = await Dockerd.start({ here: true })
  t.after(() => dockerd.stop())
  await dockerd.importBusybox()
  const skepd = await Skepd.start({ engine: dockerd.host })
  const docker = new DockerCli(skepd.host)
  t.after(async () => {
    docker.dispose()
    await skepd.stop()
  })
  await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')
  await docker.ok('network create -d overlay --attachable web')
  const serve = ['sh', '-c', 'echo hello > /index.html; exec httpd -f -h /']
  const create = [
    'service',
    'create',
    '-d',
    '--no-resolve-image',
    '--name',
    'site',
    '--network',
    'web',
    'busybox',
  ]
  assert.equal((await docker.run([...create, ...serve])).code, 0)
  const box = [
    'run',
    '-d',
    '--name',
    'box',
    '--network',
    'web',
    '--network-alias',
    'db',
    '-p',
    '8088:80',
    'busybox',
  ]
  const made = await docker.run([...box, ...serve])
  assert.equal(made.code, 0, made.stderr)

  await t.test('containers reach services and each other by name', async () => {
    // Busybox's static wget cannot resolve DNS names.
    const ask = (name: string) =>
      `printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 3 $(nslookup ${name} | awk '/^Address: / {print $2; exit}') 80`
    for (const name of ['site', 'box', 'db']) {
      await eventually(`an answer of ${name}`, async () => {
        const command = ['run', '--rm', '--network', 'web', 'busybox', 'sh', '-c', ask(name)]
        const { stdout, stderr } = await docker.run(command)
        assert.match(stdout, /\r\n\r\nhello\n$/, stderr)
        return true
      })
    }
  })

  await t.test('the example in docs/reference/networks.md opens a shell', async () => {
    const [{ text }] = commandsOf('docs/reference/networks.md', 'docker run')
    await assertOpensShell(text, skepd.host)
  })

  await t.test('docker ps shows their ports', async () => {
    assert.match(await docker.ok('ps --filter name=^box'), /0\.0\.0\.0:8088->80\/tcp/)
    assert.match(await docker.ok('port box'), /80\/tcp -> 0\.0\.0\.0:8088/)
  })
})
