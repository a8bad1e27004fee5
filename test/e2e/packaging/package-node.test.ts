import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createReadStream, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { needs } from '../../lib/needs.js'

const name = 'node-v1.2.3-linux-x64'

test('the packaged Node.js must equal a signed release', { skip: needs('gpg') }, async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skep-node-'))
  const env = { ...process.env, GNUPGHOME: join(root, 'gpg'), no_proxy: '127.0.0.1' }
  const sh = (script: string) =>
    execFileSync('sh', ['-ec', script], { cwd: root, env, encoding: 'utf8', stdio: 'pipe' })
  mkdirSync(env.GNUPGHOME, { mode: 0o700 })
  const server = createServer(({ url = '' }, response) => {
    createReadStream(join(root, url))
      .on('error', () => response.writeHead(404).end())
      .pipe(response)
  }).listen(0, '127.0.0.1')
  t.after(() => {
    server.close()
    sh('gpgconf --kill all')
    rmSync(root, { recursive: true })
  })
  await once(server, 'listening')
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

  // Like some of Node's releasers, this one signs with a subkey.
  const newKey = (user: string) =>
    sh(`gpg() { command gpg --batch --passphrase '' "$@"; }
      gpg --quick-gen-key ${user} ed25519 cert
      key=$(gpg --with-colons -k ${user} | awk -F: '/^fpr/ { print $10; exit }')
      gpg --quick-add-key $key ed25519 sign
      printf $key`)
  const [releaser, stranger] = [newKey('releaser'), newKey('stranger')]
  const pack = `tar -czf v1.2.3/${name}.tar.gz ${name}`
  const sum = `(cd v1.2.3 && sha256sum *.tar.gz >SHASUMS256.txt)`
  const sign = (key: string) => `gpg --batch --yes -u ${key} --detach-sign v1.2.3/SHASUMS256.txt`
  const forge = `echo evil | tee npm/bin/node >${name}/bin/node; ${pack}`

  /** Publishes a release, runs `change`, and checks the copy in the directory `npm`. */
  async function check(change: string): Promise<string> {
    sh(`rm -rf npm; mkdir -p v1.2.3 ${name}/bin ${name}/include/node
      echo program >${name}/bin/node; echo header >${name}/include/node/node.h; cp -r ${name} npm
      gpg --armor --export ${releaser} >keys.asc
      ${pack}; ${sum}; ${sign(releaser)}; ${change}`)
    const release = { version: '1.2.3', arch: 'x64', releaseKeys: [releaser] }
    const args = JSON.stringify([
      join(root, 'npm'),
      release,
      { releasesUrl: origin, keyFile: join(root, 'keys.asc') },
    ])
    const script = `import { checkRelease } from './packaging/node-release.mjs'; console.log(checkRelease(...${args}) ?? 'signed')`
    return (await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { env }))
      .stdout
  }

  assert.equal(await check('true'), 'signed\n')
  assert.match(await check('rm v1.2.3/*.sig'), /^cannot download \S+SHASUMS256.txt.sig: .*404/)
  const attacks = {
    'echo evil >npm/bin/node': /Error: \S+npm\/bin\/node differs from the signed release/,
    'echo evil >npm/include/node/more.h': /Error: \S+more.h differs from the signed release/,
    [forge]: /Error: \S+ does not have its signed checksum/,
    [`${forge}; ${sum}`]: /Error: no release key/,
    [`${forge}; ${sum}; ${sign(stranger)}; gpg --armor --export >keys.asc`]: /Error: no release key/,
  }
  for (const [attack, refusal] of Object.entries(attacks))
    await assert.rejects(check(attack), refusal, attack)
})

test('packaging/node-keys.asc has the keys that packaging/node.json names', { skip: needs('gpg') }, (t) => {
  const home = mkdtempSync(join(tmpdir(), 'skep-gpg-'))
  t.after(() => rmSync(home, { recursive: true }))
  const args = ['--homedir', home, '--with-colons', '--show-keys', 'packaging/node-keys.asc']
  const listed = execFileSync('gpg', args, { encoding: 'utf8', stdio: 'pipe' }).matchAll(
    /^pub:.*\nfpr:+(\w+)/gm,
  )
  const { releaseKeys } = JSON.parse(readFileSync('packaging/node.json', 'utf8')) as { releaseKeys: string[] }
  assert.deepEqual(Array.from(listed, ([, fingerprint = '']) => fingerprint).sort(), releaseKeys)
})
