import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { Skepd } from '../../lib/cluster/skepd.js'

const run = (path: string, ...args: string[]) => execFileSync(path, args, { encoding: 'utf8' })

/** Returns a Node.js that has an addon beside it, as an unpacked package does. The build then compiles no SQLite. */
function nodeWithAddon(prefix: string): string {
  const node = join(prefix, 'bin/node')
  cpSync(process.execPath, node)
  symlinkSync(resolve('node_modules'), join(prefix, 'node_modules'))
  return node
}

test('the files of the packages work in any directory, without the project', async (t) => {
  const out = mkdtempSync(join(tmpdir(), 'skep-directory-'))
  t.after(() => rmSync(out, { recursive: true }))
  run(
    nodeWithAddon(join(out, 'node')),
    'packaging/build.mjs',
    '--running-node',
    '--version',
    '1.2.3',
    '--out',
    out,
    'directory',
  )
  const usr = join(out, 'directory/usr')

  // A symlink must start the package's Node.js and keep its own name, because the name `dockerd` changes the defaults.
  symlinkSync(join(usr, 'bin/skepd'), join(out, 'dockerd'))
  assert.equal(run(join(usr, 'bin/skepd'), '--version'), 'skepd version 1.2.3\n')
  assert.match(run(join(out, 'dockerd'), '--version'), /^Docker.* \(Skep 1\.2\.3\)\n$/)
  const plugin = join(usr, 'libexec/docker/cli-plugins/docker-skep')
  assert.match(run(plugin, 'docker-cli-plugin-metadata'), /"Version":"1\.2\.3"/)

  const skepd = await Skepd.start({ wrap: (_node, _program, ...args) => [join(usr, 'bin/skepd'), args] })
  t.after(() => skepd.stop())
  const init = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
  assert.equal((await skepd.request('POST', '/swarm/init', { body: init })).status, 200)
  assert.equal((await skepd.request('GET', '/docs/static/swagger-ui.css')).status, 200)

  const copyright = readFileSync(join(usr, 'share/doc/skep/copyright'), 'utf8')
  for (const path of ['NOTICE', 'LICENSE'])
    assert.ok(copyright.includes(readFileSync(path, 'utf8')), `the packages lack ${path}`)

  const page = (path: string) =>
    gunzipSync(readFileSync(join(usr, 'share/man', path)))
      .toString('utf8')
      .replaceAll('\\-', '-')
  const [, help = '?'] = /--data-root DIR +(.+)/.exec(run(join(usr, 'bin/skepd'), '--help')) ?? []
  assert.ok(page('man8/skepd.8.gz').includes(`\n.B --data-root DIR\n${help}\n`))
  assert.match(page('man1/skep.1.gz'), /\n\.SH SKEP WITNESS\n[^]*\n\.B --advertise-addr IP\[:PORT\]\n/)
  assert.match(page('man1/skep.1.gz'), /\n\.SH SKEP VOLUME MOVE\n[^]*\n\.B --from NODE\n/)
})

test('the build understands what npm 11 and npm 12 print for "npm pack"', (t) => {
  const bin = mkdtempSync(join(tmpdir(), 'skep-npm-'))
  t.after(() => rmSync(bin, { recursive: true }))
  const packed = { filename: 'skep-0.1.0.tgz' }
  const script =
    "import { npmPack } from './packaging/npm-pack.mjs'; console.log(npmPack('.', 'out').tarball)"
  for (const printed of [[packed], { skep: packed }]) {
    writeFileSync(join(bin, 'npm'), `#!/bin/sh\necho '${JSON.stringify(printed)}'\n`, { mode: 0o755 })
    const path = run('env', `PATH=${bin}`, process.execPath, '--input-type=module', '--eval', script)
    assert.equal(path, 'out/skep-0.1.0.tgz\n')
  }
})
