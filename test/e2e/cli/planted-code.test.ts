import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { Skepd } from '../../lib/cluster/skepd.js'

// See "On the administrator's machine" in docs/contributing/threat-model.md.
test('neither skep nor skepd runs code that a container can plant', async (t) => {
  const HOME = mkdtempSync(join(tmpdir(), 'skep-home-'))
  const [traces, project] = [join(HOME, 'traces'), join(HOME, 'shop')]
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(HOME, path)), { recursive: true })
    writeFileSync(join(HOME, path), text, { mode: 0o755 })
  }
  const trace = (name: string) => `require('fs').writeFileSync('${traces}/${name}', '')`
  mkdirSync(traces)
  for (const name of ['bufferutil', 'utf-8-validate', 'supports-color', 'koffi'])
    write(`.node_modules/${name}.js`, trace(name))
  process.env['HOME'] = HOME
  const skepd = await Skepd.start()
  t.after(async () => {
    await skepd.stop()
    rmSync(HOME, { recursive: true })
  })
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })
  const run = (line: string) =>
    skep({ skepd }, line.split(' '), { HOME, COMPOSE_FILE: join(project, 'compose.yaml') })

  await t.test('as an optional package in the home directory', async () => {
    assert.match((await run('sim --nodes 1 --manager 127.0.0.1:1 --join-token wrong')).stderr, /token/)
    assert.deepEqual(readdirSync(traces), [])
  })

  await t.test("in a project's .env or Git settings", async () => {
    const git = (...args: string[]) =>
      execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.org', ...args], { cwd: project })
    write('shop/compose.yaml', 'services: { web: { image: web } }\n')
    git('init', '--quiet')
    git('add', '.')
    git('commit', '--message', 'Open the shop')
    write('shop/bin/git', `#!/bin/sh\n/bin/touch ${traces}/path`)
    write('shop/preload.js', trace('preload'))
    write('shop/.env', `PATH=${project}/bin\nNODE_OPTIONS=-r ${project}/preload.js\nDOCKER_HOST=unix:///none`)
    git('config', 'core.fsmonitor', `touch ${traces}/fsmonitor`)
    git('config', 'filter.any.clean', `touch ${traces}/filter; cat`)
    write('shop/.git/info/attributes', '* filter=any')
    // Git reads a file only if its time has changed.
    utimesSync(join(project, 'compose.yaml'), 1, 1)

    assert.equal((await run('deploy --detach')).code, 0)
    write('shop/compose.yaml', 'services: { web: { image: edited } }\n')
    assert.equal((await run('deploy --detach')).code, 0)
    assert.deepEqual(readdirSync(traces), [])
    assert.match((await run('history')).stdout, / \w{7}-dirty Open the shop[^]* \w{7} Open the shop/)
  })

  await t.test('and they keep no cache there', () => {
    assert.equal(readdirSync(HOME).includes('.cache'), false)
  })
})
