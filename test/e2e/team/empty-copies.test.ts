import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'

const describeShop = (volume: string) => `services:
  db:
    image: postgres
    ports: ['5432:5432']
    volumes: [data:/data]
    deploy: { update_config: { monitor: 100ms } }
volumes: { data: ${volume} }
`

test('an empty copy is planned, made, kept sealed, refreshed and removed', async (t) => {
  const cluster = await TestCluster.swarm(1)
  const directory = mkdtempSync(join(tmpdir(), 'skep-copy-'))
  t.after(() => cluster.stop().finally(() => rmSync(directory, { recursive: true })))
  const node = cluster.node(1)
  const file = join(directory, 'compose.yaml')
  async function run(line: string, expectedCode = 0): Promise<string> {
    const { code, stdout, stderr } = await skep(node, line.split(' '), { COMPOSE_FILE: file })
    assert.equal(code, expectedCode, `${line}: ${stderr}${stdout}`)
    return stderr + stdout
  }
  const isCopy = async () => (await node.skepd.request('GET', '/skep/v1/stacks/pr-1/copy')).status === 200
  const preview = 'deploy -p pr-1 --from shop --empty'

  writeFileSync(file, describeShop('{}'))
  await run('deploy -p shop')
  assert.match(await run('deploy -p pr-1 --from shop', 1), /no backup target/)
  assert.match(await run(`${preview} --expires soon`, 1), /invalid lifetime "soon": give --expires/)
  assert.match(await run(`${preview} --dry-run`, 10), /pr-1 is a sealed copy of shop/)
  assert.equal(await isCopy(), false)

  // The name has belonged to an ordinary stack.
  writeFileSync(file, describeShop('{}').replace('5432:', ''))
  await run('deploy -p pr-1')
  assert.match(await run(preview, 1), /the name pr-1 is in use/)
  await run('down pr-1 --volumes --yes')
  assert.match(await run(`${preview} --unsealed --dry-run`, 10), /without a seal: .* its sites no password/)
  writeFileSync(file, describeShop('{}'))

  await run(preview)
  assert.match(await run(preview, 1), /add --yes/)
  writeFileSync(file, describeShop('{ name: shop_data }'))
  assert.match(await run(`${preview} --yes`, 1), /a copy cannot mount volume shop_data/)
  writeFileSync(file, describeShop('{}'))
  await run(`${preview} --yes`)

  await run('down pr-1 --yes')
  assert.match(await run('deploy -p pr-1'), /pr-1 is a sealed copy of shop/)
  await run('down pr-1 --volumes --yes')
  assert.equal(await isCopy(), false)
  assert.deepEqual((await run('volume ls')).match(/\S+_data/g), ['shop_data'])

  await t.test('it inherits no variable, and keeps its own', async () => {
    writeFileSync(file, "services: { web: { image: app, environment: ['KEY=${KEY:-none}'] } }")
    const readKey = async () =>
      /KEY=(\w+)/.exec((await node.skepd.request('GET', '/services/pr-1_web')).text)?.[1]
    await run('env set -p shop KEY=live')
    await run(`${preview} -d`)
    assert.equal(await readKey(), 'none')
    await run('env set -p pr-1 KEY=test')
    await run('down pr-1 --volumes --yes')
    await run(`${preview} -d`)
    assert.equal(await readKey(), 'test')
  })

  await t.test('after an expiry, a deployment makes no ordinary stack', async () => {
    await run(`${preview} -d --yes --expires 2s`)
    await eventually('the expiry', async () => !(await isCopy()))
    assert.match(
      await run('deploy -p pr-1', 1),
      /has expired.*skep deploy -p pr-1 --from shop.*skep env rm -p pr-1 KEY.* and .skep down pr-1 --volumes/s,
    )
    await run('env rm -p pr-1 KEY')
    assert.match(await run('deploy -p pr-1', 1), /has expired/)
    await run('down pr-1 --volumes --yes')
    assert.doesNotMatch(await run('deploy -p pr-1 -d'), /copy/)
  })
})
