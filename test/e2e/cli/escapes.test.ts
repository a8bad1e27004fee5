import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import type { ServiceResponse } from '../../../src/routes/schema/types.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { replyTo } from '../../lib/api/replies.js'
import { findProgram } from '../../lib/needs.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { callAsRoot, ok } from '../../lib/cluster/users.js'
import { shopService } from '../../lib/attacks/escapes.js'

const planted = '\x1b[2J\r\x07\x7f\x9b\u202e\u200f\u2028\n! forged'
const shown = String.raw`\u001b[2J\u000d\u0007\u007f\u009b\u202e\u200f\u2028\n! forged`

function assertHarmless(output: string): void {
  assert.doesNotMatch(output, /[^ -~\t\n·…]/u)
  assert.doesNotMatch(output, /^\s*! forged/m)
}

test('no text of a user steers the terminal or starts a line', async (t) => {
  const cluster = await TestCluster.start(1, ['--debug'])
  t.after(() => cluster.stop())
  await cluster.init()
  const node = cluster.node(1)
  const admin = callAsRoot(node.skepd)
  const run = async (...args: string[]) => {
    const { stdout, stderr } = await skep(node, args)
    assertHarmless(stdout + stderr)
    return stdout + stderr
  }
  const specOf = async (name: string) => (await ok<ServiceResponse>(admin, 'GET', `/services/${name}`)).Spec
  // No node fits, so the status keeps showing the service and its last change.
  const deploy = (Labels: Record<string, string>) => {
    const task = { Placement: { Constraints: ['node.hostname==none'] } }
    const services = [shopService('shop_web', { Labels, task, Mode: { Replicated: { Replicas: 1 } } })]
    return ok(admin, 'POST', '/skep/v1/stacks/shop/specs', { services })
  }
  await deploy({})
  await deploy({ note: planted })

  await t.test('in a text', async () => {
    await eventually('the change in the status', async () => (await run('status')).includes(shown))
    for (const name of ['shop', 'shop_web']) assert.ok((await run('history', name)).includes(shown))
    assert.ok((await run('rollback', 'shop', '--to', '1', '--dry-run')).includes(shown))
  })

  await t.test('in a text outside of a table', async () => {
    const socketPath = join(node.skepd.dir, 'other.sock')
    const problem = replyTo('POST /skep/v1/problems/{id}/acknowledge', { text: planted })
    const daemon = createServer((_request, response) => response.end(JSON.stringify(problem)))
    await once(daemon.listen(socketPath), 'listening')
    t.after(() => daemon.close())
    assert.equal(
      await run('status', '--acknowledge', '1', '-H', `unix://${socketPath}`),
      `Acknowledged: ${shown}\n`,
    )
  })

  await t.test('in JSON, which keeps its value', async () => {
    for (const command of [['status'], ['history', 'shop'], ['history', 'shop_web']]) {
      const strings: unknown[] = []
      JSON.parse(await run(...command, '--format', 'json'), (_key, value) => strings.push(value))
      assert.ok(strings.includes(planted), command.join(' '))
    }
  })

  await t.test("in an error, and in the daemon's log", async () => {
    for (const command of ['history', 'drain'])
      assert.match(await run(command, planted), /\\u001b\[2J.*\\n! forged/)
    assert.match(await run('user', 'rm', planted), /\\u001b\[2J.*\n {2}\| ! forged/)
    assert.match(await run('status', `--${planted.replace('\n', '')}`), /unknown option.*\\u001b/)
    await admin('DELETE', `/skep/v1/users/${encodeURIComponent(planted)}`)
    await admin('POST', '/skep/v1/stacks/shop/specs', { services: [shopService(planted)] })
    await eventually('the audit record', async () => /forged/.test(await run('audit')))
    assertHarmless(node.skepd.log())
  })

  await t.test('a spec that skep sends back keeps its value', async () => {
    const Labels = { note: planted, path: String.raw`C:\new\\n` }
    await deploy(Labels)
    await deploy({})
    await run('rollback', 'shop', '--to', '3', '--detach')
    const { note, path } = (await specOf('shop_web')).Labels ?? {}
    assert.deepEqual({ note, path }, Labels)
  })

  await t.test("a job's log stays as it is", async () => {
    const line = '\x1b[31m\x9b\u202e\r!'
    const container = { Labels: { 'skep.sim.log': `${line}@100ms`, 'skep.sim.exit': '0@250ms' } }
    const job = shopService('shop_job', {
      Labels: { 'skep.cron': '@yearly' },
      container,
      Mode: { ReplicatedJob: {} },
    })
    await ok(admin, 'POST', '/services/create', job)
    assert.ok((await skep(node, ['run', 'shop_job'])).stdout.startsWith(`${line}\n`))
  })

  const skip = findProgram('script') === undefined && 'needs script'
  await t.test('skep still moves the cursor on a terminal', { skip }, async () => {
    const command = `${process.execPath} ${skepPath} usage --watch -H ${node.skepd.host}`
    const child = spawn('script', ['-qec', command, '/dev/null'])
    t.after(() => child.kill())
    let screen = ''
    child.stdout.on('data', (text: string) => (screen += text))
    await eventually('the first screen', () => screen.includes('node-1'))
    assert.ok(screen.startsWith('\x1b[H\x1b[J'), screen)
  })
})
