import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { registryAuthHeader } from '../../../../src/worker/executor/registry/credentials.js'
import { DockerConfigCredentials } from '../../../../src/worker/executor/registry/docker-config.js'
import { eventually } from '../../../lib/eventually.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

describe('the logins of Docker’s CLI', () => {
  const dir = mkdtempSync(join(tmpdir(), 'skep-logins-'))
  const path = join(dir, 'config.json')
  const searched = process.env['PATH']
  before(() => {
    process.env['PATH'] = `${dir}${delimiter}${searched}`
  })
  after(() => {
    process.env['PATH'] = searched
    rmSync(dir, { recursive: true, force: true })
  })

  const credentials = new DockerConfigCredentials(systemEnv(silentLog), path)
  const configure = (config: object) => writeFileSync(path, JSON.stringify(config))
  const helper = (name: string, script: string) =>
    writeFileSync(join(dir, `docker-credential-${name}`), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  const auth = (text: string) => Buffer.from(text).toString('base64')

  it('are absent without a configuration file', async () => {
    assert.equal(await credentials.find('docker.io'), undefined)
  })

  it('are read from the file', async () => {
    configure({
      auths: {
        'localhost:5000': { auth: auth('ann:a:b') },
        'https://old.example.com/v1/': { auth: auth('ben:c') },
        'https://index.docker.io/v1/': { auth: auth('<token>:'), identitytoken: 'long' },
        'empty.example.com': {},
      },
    })
    assert.deepEqual(await credentials.find('localhost:5000'), { username: 'ann', password: 'a:b' })
    assert.deepEqual(await credentials.find('old.example.com'), { username: 'ben', password: 'c' })
    const hub = { username: '<token>', password: '', identitytoken: 'long' }
    assert.deepEqual(await credentials.find('docker.io'), hub)
    assert.equal(await credentials.find('empty.example.com'), undefined)
    assert.equal(await credentials.find('constructor'), undefined)
  })

  it('come from a registry’s own helper, else from the store, else from the file', async () => {
    configure({
      credHelpers: { 'own.example.com': 'own' },
      credsStore: 'store',
      auths: { 'file.example.com': { auth: auth('ann:a') } },
    })
    helper('own', `[ "$1 $(cat)" = "get own.example.com" ] && echo '{"Username":"<token>","Secret":"t"}'`)
    helper(
      'store',
      `[ "$(cat)" = stored.example.com ] && exec echo '{"Username":"ben","Secret":"b","ServerURL":"x"}'
      echo "credentials not found in native keychain"; exit 1`,
    )
    assert.deepEqual(await credentials.find('own.example.com'), { identitytoken: 't' })
    assert.deepEqual(await credentials.find('stored.example.com'), { username: 'ben', password: 'b' })
    assert.deepEqual(await credentials.find('file.example.com'), { username: 'ann', password: 'a' })
  })

  it('are requested once for simultaneous pulls, and again later', async () => {
    configure({ credHelpers: { 'r.example.com': 'count' } })
    helper('count', `echo x >> ${dir}/count; sleep 0.1; echo '{"Username":"a","Secret":"b"}'`)
    await Promise.all([1, 2, 3].map(() => credentials.find('r.example.com')))
    await credentials.find('r.example.com')
    assert.equal(readFileSync(join(dir, 'count'), 'utf8'), 'x\nx\n')
  })

  it('have an error without secrets if a helper fails', async () => {
    configure({ credHelpers: { 'r.example.com': 'bad', 'missing.example.com': 'missing' } })
    const fails = async (script: string, text: string) => {
      helper('bad', script)
      await assert.rejects(credentials.find('r.example.com'), new Error(text))
    }
    await fails('echo no role; exit 3', 'docker-credential-bad failed: no role')
    await fails('exit 3', 'docker-credential-bad failed: exit code 3')
    await fails(`echo '{"Secret":"s"}'; exit 3`, 'docker-credential-bad failed: exit code 3')
    await fails('echo secret', 'docker-credential-bad answers with something else than credentials')
    await fails(
      'echo "credentials not found in native keychain"; exit 1',
      'docker-credential-bad has no credentials for r.example.com',
    )
    await assert.rejects(
      credentials.find('missing.example.com'),
      new Error('docker-credential-missing is not in the PATH of skepd'),
    )
  })

  it('time out if a helper hangs', async () => {
    configure({ credHelpers: { 'r.example.com': 'hangs' } })
    helper('hangs', `touch ${dir}/hangs; exec sleep 1000`)
    const env = new SimulatedEnv(1)
    const asked = assert.rejects(
      new DockerConfigCredentials(env, path).find('r.example.com'),
      new Error('docker-credential-hangs did not answer within 30 s'),
    )
    await eventually('the helper to run', () => existsSync(join(dir, 'hangs')))
    env.advance(30_000)
    await asked
  })

  it('fail with an error that does not quote a malformed file', async () => {
    for (const text of ['{"auths": secret', '{"auths": {"a": {"auth": 1}}}']) {
      writeFileSync(path, text)
      await assert.rejects(
        credentials.find('docker.io'),
        new Error(`${path} is no configuration of Docker's CLI`),
      )
    }
  })

  it('are encoded with padding, which engines require', () => {
    assert.equal(registryAuthHeader({ username: '~~~?' }), 'eyJ1c2VybmFtZSI6In5-fj8ifQ==')
  })
})
