import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { whoamiArchive } from '../../lib/images/whoami.js'
import { needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'

const skip = needs('cli', 'podman', 'nftables', 'registry')
const registryHost = '10.201.0.1:5000'

// `conformance/commands` does the same on Docker.
test('under Podman, `up` deploys the images that `pull` has fetched', { skip }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-pull-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const [settings, COMPOSE_FILE] = [join(directory, 'registries.conf'), join(directory, 'compose.yaml')]
  writeFileSync(settings, `[[registry]]\nlocation = "${registryHost}"\ninsecure = true\n`)
  const cluster = await TestCluster.swarm([{ engine: 'podman', args: ['--registries-conf', settings] }])
  const registry = await Registry.start({ inNetwork: cluster.hosts.host(1).wrap }, undefined, registryHost)
  t.after(() => registry.stop())
  t.after(() => cluster.stop())
  const web = { image: `${registryHost}/app`, command: 'sleep 9999', stop_signal: 'KILL' }
  const services = { web, db: { ...web, volumes: ['data:/data'] } }
  writeFileSync(COMPOSE_FILE, JSON.stringify({ name: 'shop', services, volumes: { data: {} } }))

  async function run(line: string) {
    const { code, stdout, stderr } = await skep(cluster.node(1), line.split(' '), { COMPOSE_FILE })
    assert.equal(code, 0, `${line}: ${stdout}${stderr}`)
    return stdout
  }
  const push = (version: string) =>
    registry.put('app', 'latest', whoamiArchive(), { version: Buffer.from(version) })
  async function versionsAfter(...lines: readonly string[]) {
    for (const line of lines) await run(line)
    return [await run('exec web cat /version'), await run('exec db cat /version')]
  }

  push('1')
  assert.deepEqual(await versionsAfter('up --wait'), ['1', '1'])
  push('2')
  assert.deepEqual(await versionsAfter('pull', 'up --wait'), ['2', '2'])
  push('3')
  assert.deepEqual(await versionsAfter('pull web', 'up --wait'), ['3', '2'])
  // Exits with 10 if anything would change.
  await run('up --dry-run')
})
