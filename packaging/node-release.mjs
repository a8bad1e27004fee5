// Checks a Node.js from the npm registry against the release that the Node.js project has signed.
import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

const official = { releasesUrl: 'https://nodejs.org/dist', keyFile: 'packaging/node-keys.asc' }

/**
 * @param {string} directory has `bin/node` and `include`, which the addon is compiled with
 * @param {{ version: string, arch: string, releaseKeys: string[] }} release with the fingerprints that may sign it
 * @param {typeof official} sources need no trust, because only the fingerprints count
 * @returns {string | undefined} why this machine cannot make the check, or undefined if it has passed
 * @throws {Error} if the signature, the checksum or a file is wrong
 */
export function checkRelease(directory, { version, arch, releaseKeys }, { releasesUrl, keyFile } = official) {
  const missing = ['curl', 'gpg'].find((program) => spawnSync(program, ['--version']).status !== 0)
  if (missing !== undefined) return `${missing} is not installed`
  const name = `node-v${version}-linux-${arch}`
  const archive = `${name}.tar.gz`
  const cwd = mkdtempSync(join(tmpdir(), 'skep-node-release-'))
  try {
    for (const file of ['SHASUMS256.txt', 'SHASUMS256.txt.sig', archive]) {
      const url = `${releasesUrl}/v${version}/${file}`
      const limits = ['--connect-timeout', '10', '--max-time', '600']
      const { status, stderr } = spawnSync('curl', ['-fsSLO', ...limits, url], { cwd, encoding: 'utf8' })
      if (status !== 0) return `cannot download ${url}: ${stderr.trim()}`
    }
    if (!releaseKeys.includes(signerOf(cwd, resolve(keyFile))))
      throw new Error(`no release key in packaging/node.json has signed the checksums of Node.js ${version}`)
    const line = `${sha256(join(cwd, archive))}  ${archive}`
    if (!readFileSync(join(cwd, 'SHASUMS256.txt'), 'utf8').split('\n').includes(line))
      throw new Error(`${archive} does not have its signed checksum`)
    execFileSync('tar', ['-xzf', archive, '--no-same-owner'], { cwd })
    const headers = readdirSync(join(directory, 'include'), { recursive: true }).map((path) =>
      join('include', path),
    )
    for (const path of ['bin/node', ...headers].filter((one) => statSync(join(directory, one)).isFile())) {
      const signed = join(cwd, name, path)
      if (!existsSync(signed) || sha256(signed) !== sha256(join(directory, path)))
        throw new Error(`${join(directory, path)} differs from the signed release ${archive}`)
    }
    return undefined
  } finally {
    rmSync(cwd, { recursive: true })
  }
}

/**
 * Returns the fingerprint of the primary key that has signed the checksums in `cwd`, if the signature is valid.
 * Source: doc/DETAILS of GnuPG, "Format of the --status-fd output".
 */
function signerOf(cwd, keyFile) {
  const gpg = (...args) =>
    spawnSync('gpg', ['--homedir', cwd, '--batch', '--no-autostart', ...args], { cwd, encoding: 'utf8' })
  gpg('--import', keyFile)
  const { status, stdout } = gpg('--status-fd', '1', '--verify', 'SHASUMS256.txt.sig', 'SHASUMS256.txt')
  if (status !== 0 || /^\[GNUPG:\] REVKEYSIG /m.test(stdout)) return undefined
  return /^\[GNUPG:\] VALIDSIG .* ([0-9A-F]+)$/m.exec(stdout)?.[1]
}

const sha256 = (path) => createHash('sha256').update(readFileSync(path)).digest('hex')
