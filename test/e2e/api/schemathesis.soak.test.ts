// Schemathesis generates valid and invalid requests from the OpenAPI document, and compares the responses with it.
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { operations } from '../../../src/routes/schema/index.js'
import type { Operation } from '../../../src/routes/schema/operation.js'
import { cachedFile, toolCaches } from '../../lib/runner/cache.js'
import { needs } from '../../lib/needs.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { isSandboxed, online } from '../../lib/runner/sandbox.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { firstSeed } from '../../sim/seeds.js'

const requirement = 'schemathesis==4.32.5'
const skip =
  needs('python') || (!isSandboxed && 'generated addresses must reach no other machine: run it as root')

/** Returns the Python that has Schemathesis. */
function install(): string {
  const directory = cachedFile('schemathesis', [requirement], (scratch) => {
    const venv = join(scratch, 'venv')
    execFileSync('python3', ['-m', 'venv', venv])
    execFileSync(...online(join(venv, 'bin/pip'), 'install', '--quiet', requirement), {
      env: { ...process.env, ...toolCaches() },
    })
    return venv
  })
  return join(directory, 'bin/python')
}

const program = 'from schemathesis import cli; cli.schemathesis()'

/** With these parameters, each stream and each wait ends. */
const ending = { 'query.follow': 'false', 'query.until': '1', 'query.timeoutSeconds': '0' }

const isOwn = ({ route }: Operation) => route.includes(' /skep/')
/** These may end the swarm, after which all others would answer 503. */
const endsSwarm = ({ route, id }: Operation) => route.startsWith('POST /swarm/') || id === 'SwarmRecover'

const rounds = [
  { name: "Skep's routes", selects: (one: Operation) => isOwn(one) && !endsSwarm(one) },
  { name: "Docker's routes", selects: (one: Operation) => !isOwn(one) && !endsSwarm(one) },
  {
    name: 'objects that exist',
    selects: ({ route }: Operation) => /^(GET|POST) .*\{id\}/.test(route),
    id: 'web',
  },
  { name: 'the life of the swarm', selects: endsSwarm },
]

for (const { name, selects, id } of rounds) {
  test(`Schemathesis finds no undocumented response: ${name}`, { skip }, async (t) => {
    const address = `127.0.0.1:${await reservePort()}`
    const skepd = await Skepd.start({ args: ['--host', `tcp://${address}`, '--hostname', 'web'] })
    t.after(() => skepd.stop())
    const named = { Name: 'web', Labels: { [stackLabel]: 'web' } }
    for (const [path, body] of Object.entries({
      '/swarm/init': { ListenAddr: `127.0.0.1:${await reservePort()}`, AdvertiseAddr: '127.0.0.1' },
      '/networks/create': { ...named, Driver: 'overlay' },
      '/secrets/create': { ...named, Data: 'YQ==' },
      '/configs/create': { ...named, Data: 'YQ==' },
      '/services/create': { ...named, TaskTemplate: { ContainerSpec: { Image: 'nginx' } } },
    })) {
      const { status, text } = await skepd.request('POST', path, { body })
      assert.ok(status < 300, text)
    }

    const parameters = Object.entries({ ...ending, ...(id && { 'path.id': id }) }).map(
      ([key, value]) => `"${key}" = "${value}"`,
    )
    writeFileSync(join(skepd.dir, 'schemathesis.toml'), ['[parameters]', ...parameters].join('\n'))
    const ids = operations.filter(selects).map((one) => one.id)
    const args = [
      '-c',
      program,
      'run',
      `http://${address}/openapi.json`,
      ...ids.map((one) => `--include-operation-id=${one}`),
      '--checks=status_code_conformance,content_type_conformance,response_schema_conformance',
      '--phases=examples,fuzzing',
      '--mode=all',
      '--max-examples=20',
      `--seed=${firstSeed}`,
      '--no-shrink',
      '--suppress-health-check=all',
      '--request-timeout=60',
      '--no-color',
    ]
    const { stdout } = await promisify(execFile)(install(), args, { cwd: skepd.dir }).catch(
      (error: { stdout: string; stderr: string }) => assert.fail(error.stdout + error.stderr),
    )
    assert.match(stdout, new RegExp(`Tested: ${ids.length}\\b`))
    t.diagnostic(`${ids.length} operations: ${/\d+ generated.*/.exec(stdout)?.[0]}`)
    assert.doesNotMatch(skepd.log(), /Cannot read properties|is not a function|is not iterable/)
  })
}
