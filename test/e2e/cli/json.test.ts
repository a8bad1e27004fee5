import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import type { CommandUnknownOpts } from 'commander'
import { givesOutcome } from '../../../src/cli/changes.js'
import { fullName } from '../../../src/cli/help.js'
import { loadProgram } from '../../../src/cli/program.js'
import { documented } from '../../lib/api/documented-responses.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { eventually } from '../../lib/eventually.js'
import { features } from '../../lib/features.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'

const composeFile = `
name: shop
services:
  web:
    image: web:\${TAG:-1}
    environment: [PASSWORD]
    labels: { skep.sim.pull: '\${PULL:-0s}' }
    deploy: &quick { update_config: { monitor: 100ms } }
  db: { image: db:1, volumes: [data:/data], deploy: *quick }
volumes: { data: }
`

/** A route and a status whose response has the schema of a document. */
const shapes = {
  deployment: ['POST', '/skep/v1/stacks/shop', 200],
  plan: ['POST', '/skep/v1/stacks/shop/plan', 200],
  progress: ['GET', '/skep/v1/services/shop_web', 200],
  removal: ['DELETE', '/skep/v1/stacks/shop', 200],
  variables: ['GET', '/skep/v1/stacks/shop/variables', 200],
  volumes: ['GET', '/skep/v1/volumes', 200],
  pruned: ['POST', '/skep/v1/prune', 200],
  notified: ['POST', '/skep/v1/notify/test', 200],
  error: ['GET', '/skep/v1/stacks/shop', 404],
} as const

/** These commands need an engine, hosts, a proxy, backups, a second node or a lost swarm. */
const beyondThisSwarm =
  /^skep (backup \S+|cp|drain|host \S+|http on|keys rotate|migrate|operation cancel|socket|swarm \S+|ui on|volume (move|restore|use))$/

type Document = Readonly<Record<string, unknown>>

const pick = (list: unknown, ...keys: readonly string[]) =>
  (list as readonly Document[]).map((item) => keys.map((key) => item[key]).join(' ')).sort()

function listLeaves(command: CommandUnknownOpts): readonly CommandUnknownOpts[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(listLeaves)
}

const changingCommands = listLeaves(await loadProgram(features)).filter(givesOutcome)

test('each command that changes something takes --format json', () => {
  const hasFormat = (command: CommandUnknownOpts | null): boolean =>
    command !== null &&
    (command.options.some(({ flags }) => flags === '--format <text|json>') || hasFormat(command.parent))
  assert.ok(changingCommands.length > 30)
  assert.deepEqual(changingCommands.filter((command) => !hasFormat(command)).map(fullName), [])
})

test('with --format json, stdout has one document', async (t) => {
  const skepd = await Skepd.start()
  t.after(() => skepd.stop())
  const body = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
  await skepd.request('POST', '/swarm/init', { body })
  const cwd = join(skepd.dir, 'shop')
  mkdirSync(cwd)
  writeFileSync(join(cwd, 'compose.yaml'), composeFile)

  function start(line: string, variables = {}) {
    const args = [skepPath, ...line.split(' '), '--format', 'json']
    const env = { ...process.env, DOCKER_HOST: skepd.host, ...variables }
    const child = spawn(process.execPath, args, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })
    const output = { stderr: '' }
    child.stderr.setEncoding('utf8').on('data', (more: string) => (output.stderr += more))
    const ended = Promise.all([text(child.stdout), once(child, 'close')]).then(([stdout]) => stdout)
    return { child, output, ended }
  }

  const succeeded: string[] = []
  /** @param shape undefined if the API has no object for the outcome. */
  async function run(line: string, shape?: keyof typeof shapes, exitCode = 0, variables = {}) {
    const { child, output, ended } = start(line, variables)
    const stdout = await ended
    assert.equal(child.exitCode, exitCode, `${line}: ${stdout}${output.stderr}`)
    assert.doesNotMatch(stdout + output.stderr, /hunter2/)
    const document = JSON.parse(stdout) as Document
    assert.equal('code' in document, exitCode === 1, `${line}: ${stdout}`)
    if (exitCode === 0) succeeded.push(`skep ${line} `)
    if (shape !== undefined) {
      const [method, path, status] = shapes[shape]
      documented(method, path, { status, headers: { 'content-type': 'application/json' }, text: stdout })
    }
    return document
  }
  const listStates = ({ services }: Document) => pick(services, 'serviceName', 'state', 'running')

  await t.test('stored variables are listed without their values', async () => {
    assert.deepEqual(pick((await run('env set PASSWORD=hunter2', 'variables'))['variables'], 'name'), [
      'PASSWORD',
    ])
    writeFileSync(join(cwd, 'more.env'), 'OLD=hunter2')
    assert.deepEqual(pick((await run('env import more.env', 'variables'))['variables'], 'name'), [
      'OLD',
      'PASSWORD',
    ])
    assert.deepEqual(pick((await run('env rm OLD', 'variables'))['variables'], 'name'), ['PASSWORD'])
  })

  await t.test('a deployment gives its plan or its verdict', async () => {
    await run('deploy --dry-run', 'plan', 10)
    const deployment = await run('deploy', 'deployment')
    assert.equal(deployment['status'], 'converged')
    assert.deepEqual(listStates(deployment), ['shop_db converged 1', 'shop_web converged 1'])
    assert.equal((await run('up --wait', 'deployment'))['stackName'], 'shop')
    assert.equal(listStates(await run('up -d --no-recreate', 'progress')).length, 2)

    const failed = await run('deploy', 'deployment', 2, { TAG: '2', PULL: 'fail' })
    assert.deepEqual([failed['status'], pick([failed['cause']], 'serviceName')], ['failed', ['shop_web']])
  })

  await t.test('Ctrl+C names the deployment that goes on, and ends the command by its signal', async () => {
    const { child, output, ended } = start('deploy', { TAG: '3', PULL: '1h' })
    await eventually('the progress', () => /^shop_web /m.test(output.stderr))
    child.kill('SIGINT')
    const { code, message, status, deploymentId } = JSON.parse(await ended) as Document
    assert.deepEqual([code, message, status], ['Aborted', 'interrupted by SIGINT', 'running'])
    assert.equal(child.signalCode, 'SIGINT')
    assert.equal((await skepd.request('GET', `/skep/v1/deployments/${String(deploymentId)}`)).status, 200)
    assert.equal((await run('rollback', 'deployment'))['status'], 'converged')
  })

  await t.test('a detached one-off task gives the name of its job', async () => {
    const { serviceName } = await run('run --format json -d shop_web true')
    assert.equal((await skepd.request('DELETE', `/services/${String(serviceName)}`)).status, 200)
  })

  await t.test('a change of replicas gives the state of the services', async () => {
    assert.deepEqual(listStates(await run('scale web=2', 'progress')), ['shop_web converged 2'])
    assert.deepEqual(pick((await run('scale -d web=1', 'progress'))['services'], 'desired'), ['1'])
    assert.deepEqual(listStates(await run('stop', 'progress')), ['shop_db stopped 0', 'shop_web stopped 0'])
    assert.equal((await run('start', 'progress'))['outcome'], 'converged')
    assert.deepEqual(pick((await run('restart -d web', 'progress'))['services'], 'serviceName'), ['shop_web'])
    assert.deepEqual(listStates(await run('kill web', 'progress')), ['shop_web stopped 0'])
  })

  await t.test("an error has the API's shape", async () => {
    const cases = [
      ['deploy --pull sometimes', 'InvalidArgument', /^option '--pull/],
      ['user add ann --role view', 'InvalidArgument', /^add --output/],
      ['stop nothing', 'NotFound', /nothing/],
      ['down shop', 'FailedPrecondition', /add --yes$/],
      [`down -H unix://${skepd.dir}/none.sock`, 'Unavailable', /^Cannot connect/],
      ['cp web:/a -', 'Unknown', /needs standard output/],
    ] as const
    for (const [line, code, message] of cases) {
      const error = await run(line, 'error', 1)
      assert.equal(error['code'], code, line)
      assert.match(String(error['message']), message)
    }
    const refusal = await skepd.request('POST', '/skep/v1/volumes/shop_data/remove/plan')
    const sent = JSON.parse(refusal.text) as Document
    const { code, details } = await run('volume rm -y shop_data', 'error', 1)
    assert.deepEqual([code, details], [sent['code'], sent['details']])
  })

  await t.test("the swarm's settings and users give their outcome", async (step) => {
    const receiver = createServer((_, response) => response.end())
    await once(receiver.listen(0, '127.0.0.1'), 'listening')
    step.after(() => receiver.close())
    const { port } = receiver.address() as { readonly port: number }
    const listen = `127.0.0.1:${await reservePort()}`
    const labels = await run(
      `label skep.access.listen=${listen} skep.notify=http://127.0.0.1:${port}/hunter2`,
    )
    assert.equal(labels['skep.access.listen'], listen)
    await run('notify test', 'notified')

    assert.equal((await run('user add ann --role view -o ../ann'))['name'], 'ann')
    assert.deepEqual(await run('user rm ann'), { name: 'ann' })
    const ci = await run('ci setup -y -o ../ci')
    assert.deepEqual(pick(ci['users'], 'name'), ['shop-ci', 'shop-ci-preview'])
    assert.match(String(ci['workflow']), / -p shop deploy /)
    assert.ok(!JSON.stringify(ci).includes(readFileSync(join(skepd.dir, 'ci'), 'utf8').trim()))

    assert.deepEqual(await run('http off'), { removed: false })
    assert.deepEqual(await run('ui off'), { removed: false })
    assert.deepEqual((await run('rebalance'))['moves'], [])
    await run('prune', 'pruned')
    assert.deepEqual(await run('pull db'), { images: [{ serviceName: 'shop_db', image: 'db:1' }] })
    assert.deepEqual(await run('build'), { images: [] })
  })

  await t.test('a removal lists what has gone', async () => {
    const listChanges = ({ changes }: Document) => pick(changes, 'action', 'name')
    assert.deepEqual(listChanges(await run('rm -f', 'removal')), ['remove shop_web'])
    assert.deepEqual(await run('rm -f', 'removal'), { changes: [], volumes: [], warnings: [] })
    const { effects, ...planned } = await run('down --dry-run')
    assert.deepEqual(pick(effects, 'serviceName'), ['shop_db'])
    await run('stop db', 'progress')
    await run('volume forget shop_data')
    const removed = await run('down', 'removal')
    assert.deepEqual(listChanges(removed), listChanges(planned))
    assert.ok(listChanges(removed).includes('remove shop_db'))

    // The list alone would look like a success.
    const refused = await run('volume rm shop_data', undefined, 1)
    assert.deepEqual(pick(refused['volumes'], 'name'), ['shop_data'])
    assert.deepEqual(pick((await run('volume rm -y shop_data', 'volumes'))['volumes'], 'name'), ['shop_data'])
  })

  await t.test('each command that changes something has given its outcome here', () => {
    const hasRun = (name: string) => succeeded.some((line) => line.startsWith(`${name} `))
    const missing = changingCommands
      .map(fullName)
      .filter((name) => !hasRun(name) && !beyondThisSwarm.test(name))
    assert.deepEqual(missing, [])
  })
})
