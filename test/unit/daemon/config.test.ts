import assert from 'node:assert/strict'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { loadConfig, type DaemonConfig } from '../../../src/daemon/config.js'
import type { Machine } from '../../../src/daemon/daemon-name.js'
import { OptionError, parseCommandLine, usage } from '../../../src/daemon/options.js'

const machine: Machine = { daemonName: 'skepd', isRoot: true, environment: {} }

function configOf(...args: string[]): DaemonConfig {
  const line = parseCommandLine(args)
  assert.equal(line.action, 'run')
  return loadConfig(line.action === 'run' ? line.options : {}, machine)
}

function refused(text: RegExp, ...args: string[]): void {
  assert.throws(
    () => configOf(...args),
    (error) => error instanceof OptionError && text.test(error.message) && !error.message.includes('\n'),
  )
}

function fileWith(json: unknown): string {
  const path = join(mkdtempSync(join(tmpdir(), 'skep-config-')), 'skepd.json')
  writeFileSync(path, typeof json === 'string' ? json : JSON.stringify(json))
  return path
}

describe('flags', () => {
  test('without flags, the API listens on the socket in the data root', () => {
    const config = configOf()
    assert.equal(config.dataRoot, '/var/lib/skep')
    assert.deepEqual(config.listeners, [{ kind: 'unix', path: '/var/lib/skep/skepd.sock' }])
    assert.equal(config.logLevel, 'info')
  })

  test('without root, the state is in the home directory', () => {
    const line = parseCommandLine([])
    assert.equal(line.action, 'run')
    const config = loadConfig(
      {},
      { ...machine, isRoot: false, environment: { XDG_DATA_HOME: '/home/u/.data' } },
    )
    assert.equal(config.dataRoot, '/home/u/.data/skep')
  })

  test('a unix socket among several hosts replaces the default one', () => {
    const config = configOf('-H', 'tcp://127.0.0.1:2375', '--host=unix:///run/a.sock')
    assert.deepEqual(config.listeners, [
      { kind: 'tcp', host: '127.0.0.1', port: 2375 },
      { kind: 'unix', path: '/run/a.sock' },
    ])
  })

  test('a tcp host without a port defaults to 2375', () => {
    assert.deepEqual(configOf('-H', 'tcp://127.0.0.1').listeners[0], {
      kind: 'tcp',
      host: '127.0.0.1',
      port: 2375,
    })
  })

  test('boolean flags accept Go-style values', () => {
    assert.equal(configOf('--debug=true').logLevel, 'debug')
    assert.equal(configOf('--debug=false').logLevel, 'info')
  })

  test('--allowed-host and --allowed-origin set who may use the API', () => {
    const flags = ['--allowed-host', 'Engine.example.org', '--allowed-origin', 'https://Example.org:8443']
    const { browsers } = configOf('-H', 'tcp://127.0.0.1', '--hostname', 'here', ...flags)
    assert.deepEqual(browsers.hosts, ['here', hostname().toLowerCase(), 'engine.example.org'])
    assert.deepEqual(browsers.origins, ['https://example.org:8443'])
    assert.equal(browsers.acceptsPrivateNames, false)
    assert.ok(configOf('-H', 'tcp://0.0.0.0', '--allow-insecure-tcp').browsers.acceptsPrivateNames)
  })

  test('an invalid flag causes a one-line error that names it', () => {
    refused(/invalid --allowed-host a:1: use a host name without a port/, '--allowed-host', 'a:1')
    refused(/invalid --allowed-origin a\.org: use a URL without a path/, '--allowed-origin', 'a.org')
    refused(/unknown flag: --zz/, '--zz')
    refused(/invalid --engine "podman": must be auto, simulated, unix:/, '--engine', 'podman')
    refused(/takes no arguments, but got: serve/, 'serve')
    refused(/invalid value "x" for --sim-cpus: a whole number is needed/, '--sim-cpus', 'x')
    refused(/invalid --host http:\/\/x: it must be unix/, '-H', 'http://x')
    refused(/invalid --metrics-addr 9323: it must be address:port/, '--metrics-addr', '9323')
    refused(/the path must be absolute/, '-H', 'unix://a.sock')
    refused(/99999 is not a port/, '-H', 'tcp://127.0.0.1:99999')
    refused(/invalid --log-level "loud"/, '--log-level', 'loud')
    refused(/bad attribute format: x/, '--label', 'x')
    refused(/--tlsverify needs --tlscert/, '--tlsverify')
    refused(/cannot read \/nowhere\.json/, '--config-file', '/nowhere.json')
  })

  test('TCP beyond loopback needs client certificates or an explicit flag', () => {
    refused(/refusing to listen on tcp:\/\/0\.0\.0\.0:2375/, '-H', 'tcp://0.0.0.0:2375')
    assert.equal(configOf('-H', 'tcp://0.0.0.0:2375', '--allow-insecure-tcp').listeners.length, 2)
  })

  test('the help lists every flag', () => {
    assert.match(usage(), /--data-root DIR/)
    assert.equal(parseCommandLine(['--help']).action, 'help')
    assert.equal(parseCommandLine(['-v']).action, 'version')
  })
})

describe('configuration file', () => {
  test("the file accepts both dockerd's keys and flag names", () => {
    const path = fileWith({ hosts: ['tcp://127.0.0.1:1'], labels: ['a=b'], debug: true, 'data-root': '/x' })
    const config = configOf('--config-file', path)
    assert.deepEqual(config.listeners[0], { kind: 'tcp', host: '127.0.0.1', port: 1 })
    assert.deepEqual([config.labels, config.logLevel, config.dataRoot], [['a=b'], 'debug', '/x'])
  })

  test('an empty file sets nothing', () => {
    assert.equal(configOf('--config-file', '/dev/null').logLevel, 'info')
  })

  test('a setting that is both a flag and in the file is rejected', () => {
    const path = fileWith({ debug: true })
    refused(/specified both as a flag and in the configuration file: debug/, '-D', '--config-file', path)
  })

  test('unknown keys, wrong types and invalid JSON are rejected', () => {
    refused(/^"zz" in the configuration file is not a setting of skepd/, '--config-file', fileWith({ zz: 1 }))
    refused(/"hosts" must be a list of strings/, '--config-file', fileWith({ hosts: 'tcp://x' }))
    refused(/invalid JSON/, '--config-file', fileWith('{'))
    refused(/must be a JSON object/, '--config-file', fileWith('[]'))
  })
})
