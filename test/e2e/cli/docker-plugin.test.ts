import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

describe('skep beside docker', { skip: needs('cli') }, () => {
  let skepd: Skepd
  let directory: string
  before(async () => {
    skepd = await Skepd.start()
    directory = mkdtempSync(join(tmpdir(), 'skep-plugin-'))
    mkdirSync(join(directory, 'cli-plugins'))
    symlinkSync(skepPath, join(directory, 'cli-plugins/docker-skep'))
    const init = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
    assert.equal((await skepd.request('POST', '/swarm/init', { body: init })).status, 200)
    const spec = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'busybox' } } }
    assert.equal((await skepd.request('POST', '/services/create', { body: spec })).status, 201)
  })
  after(async () => {
    rmSync(directory, { recursive: true, force: true })
    await skepd?.stop()
  })

  const docker = (args: readonly string[], DOCKER_HOST = '') =>
    spawnSync('docker', args, {
      encoding: 'utf8',
      env: { ...process.env, DOCKER_CONFIG: directory, DOCKER_HOST },
    }).stdout

  test("`docker skep` uses the daemon that docker's flags select", () => {
    assert.match(docker(['--help']), /skep\* +See and manage a swarm of Skep/)
    assert.match(docker(['-H', skepd.host, 'skep', 'status']), /of 1 services healthy/)
  })

  // Completion has a short timeout, so a busy machine may need another attempt.
  test('docker completes the arguments of `docker skep`', async () => {
    await eventually('the name of the service', () =>
      docker(['__complete', 'skep', 'status', 'w'], skepd.host).startsWith('web\tservice\n:4'),
    )
  })

  test('bash completes names of services', async () => {
    const bin = join(directory, 'bin')
    mkdirSync(bin)
    symlinkSync(skepPath, join(bin, 'skep'))
    const script = [
      'source <(skep completion bash)',
      'COMP_WORDS=(skep history w) COMP_CWORD=2',
      '_skep',
      'echo "${COMPREPLY[@]}"',
    ].join('\n')
    const env = { ...process.env, PATH: `${bin}:${process.env['PATH'] ?? ''}`, DOCKER_HOST: skepd.host }
    await eventually(
      'the name of the service',
      () => execFileSync('bash', ['-c', script], { encoding: 'utf8', env }) === 'web\n',
    )
  })

  test('a daemon can be reached by ssh', () => {
    // A fake `ssh`, which runs the command locally instead of on another machine.
    const bin = join(directory, 'ssh-bin')
    mkdirSync(bin)
    writeFileSync(join(bin, 'ssh'), '#!/bin/sh\nwhile [ "$1" != -- ]; do shift; done\nshift 2\nexec "$@"\n')
    chmodSync(join(bin, 'ssh'), 0o755)
    const env = { ...process.env, PATH: `${bin}:${process.env['PATH'] ?? ''}` }
    const host = `ssh://root@node-1${skepd.socketPath}`
    const run = spawnSync(process.execPath, [skepPath, 'status', '-H', host], { encoding: 'utf8', env })
    assert.match(run.stdout, /of 1 services healthy/, run.stderr)
  })
})
