import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { createContext } from '../../../src/client/contexts.js'
import {
  chooseContext,
  chooseSocket,
  findEndpoint,
  proxyVariables,
  findDefaultSocket,
} from '../../../src/client/endpoint.js'

test('DOCKER_HOST overrides the contexts', (t) => {
  const DOCKER_CONFIG = mkdtempSync(join(tmpdir(), 'skep-endpoint-'))
  t.after(() => rmSync(DOCKER_CONFIG, { recursive: true }))
  const addContext = (name: string, Host: string) => {
    const directory = join(DOCKER_CONFIG, 'contexts/meta', createHash('sha256').update(name).digest('hex'))
    mkdirSync(directory, { recursive: true })
    writeFileSync(
      join(directory, 'meta.json'),
      JSON.stringify({ Name: name, Endpoints: { docker: { Host } } }),
    )
  }
  addContext('prod', 'tcp://10.0.0.1:2376')
  addContext('test', 'ssh://root@node-1:2222/run/skepd.sock')
  writeFileSync(join(DOCKER_CONFIG, 'config.json'), JSON.stringify({ currentContext: 'prod' }))

  const url = (environment: Record<string, string>) => findEndpoint({ DOCKER_CONFIG, ...environment }).url
  assert.equal(url({ DOCKER_HOST: 'tcp://b', DOCKER_CONTEXT: 'test' }), 'tcp://b')
  assert.equal(url({ DOCKER_CONTEXT: 'test' }), 'ssh://root@node-1:2222/run/skepd.sock')
  assert.equal(url({}), 'tcp://10.0.0.1:2376')
  assert.match(url({ DOCKER_CONTEXT: 'default' }), /^unix:\/\//)
  assert.throws(() => url({ DOCKER_CONTEXT: 'gone' }), {
    message: /context "gone" does not exist/,
  })
  assert.throws(() => url({ DOCKER_HOST: 'http://a' }), { message: /invalid host "http:\/\/a"/ })

  const chosen = (currentContext: string, file = '', environment = {}) => {
    writeFileSync(join(DOCKER_CONFIG, 'config.json'), JSON.stringify({ currentContext }))
    return chooseContext({ DOCKER_CONFIG, ...environment }, (path) => path === file)
  }
  addContext('desktop-linux', 'unix:///home/me/.docker/run/docker.sock')
  addContext('tunnel', 'unix:///home/me/staging/docker.sock')
  assert.equal(chosen(''), undefined, "the user's own contexts are never a default")
  createContext('skep', 'ssh://a', { DOCKER_CONFIG })
  assert.deepEqual(
    ['', 'prod', 'tunnel', 'gone', 'desktop-linux'].map((name) => chosen(name)),
    ['skep', 'prod', 'tunnel', 'gone', 'skep'],
  )
  assert.equal(chooseSocket({ DOCKER_CONFIG }), '/home/me/.docker/run/docker.sock', "skepd's engine")
  assert.equal(chosen('', '/var/lib/skep/skepd.sock'), undefined)
  assert.equal(chosen('', '/etc/skep/skepd.json'), undefined, 'skepd is stopped')
  assert.equal(chosen('', '', { DOCKER_CONTEXT: 'default' }), undefined)
  createContext('staging', 'ssh://b', { DOCKER_CONFIG })
  assert.throws(() => chosen(''), /\n {2}--context skep \(ssh:..a\)\n {2}--context staging \(ssh:..b\)$/)
  assert.equal(chosen('staging'), 'staging')
})

test("the default daemon is the user's skepd, then root's skepd, then the one on dockerd's socket", () => {
  const sockets = ['/home/me/skep/skepd.sock', '/var/lib/skep/skepd.sock', '/var/run/docker.sock']
  const found = (isRoot: boolean, ...existing: readonly string[]) =>
    findDefaultSocket(
      { XDG_DATA_HOME: '/home/me' },
      isRoot,
      (path) => existing.includes(path),
      () => true,
    )
  assert.equal(found(false, ...sockets), sockets[0])
  assert.equal(found(false, ...sockets.slice(1)), sockets[1])
  assert.equal(found(true, ...sockets), sockets[1])
  assert.equal(found(true, ...sockets.slice(2)), sockets[2])
  assert.equal(found(false, '/run/skep-engine.sock', ...sockets.slice(1)), sockets[2], 'skep socket on')
  assert.equal(found(false), sockets[0])
})

test("a daemon's entry in proxies replaces the default, and each setting gives two variables", (t) => {
  const DOCKER_CONFIG = mkdtempSync(join(tmpdir(), 'skep-endpoint-'))
  t.after(() => rmSync(DOCKER_CONFIG, { recursive: true }))
  const variablesOf = (host: string) => proxyVariables({ DOCKER_CONFIG, DOCKER_HOST: host })
  assert.deepEqual(variablesOf('tcp://a:2376'), {})
  const proxies = {
    default: { httpsProxy: 'p', ftpProxy: '', other: 'x' },
    'tcp://a:2376': { allProxy: 'q' },
  }
  writeFileSync(join(DOCKER_CONFIG, 'config.json'), JSON.stringify({ proxies }))
  assert.deepEqual(variablesOf('tcp://a:2376'), { ALL_PROXY: 'q', all_proxy: 'q' })
  assert.deepEqual(variablesOf('tcp://b:2376'), { HTTPS_PROXY: 'p', https_proxy: 'p' })
})
