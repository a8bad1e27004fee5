// The steps of a release: `node packaging/release.mjs [--build] [--draft] TAG`. It first checks the tag and the changelog.
// Without options, it then checks the results of the long tests, which only the maintainer's machine has.
//   --build  builds this architecture's packages into build/release
//   --draft  creates a draft release on GitHub, with the packages of all architectures in that directory
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { arch, exit } from 'node:process'
import { parseArgs } from 'node:util'
import { architectures, cliName, packageNames } from './formats.mjs'

const directory = 'build/release'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { build: { type: 'boolean' }, draft: { type: 'boolean' } },
})
if (positionals.length !== 1) refuse('name one tag, such as v1.0.0')
const [tag] = positionals
const { version } = JSON.parse(readFileSync('package.json', 'utf8'))

checkTag()
const notes = releaseNotes()
if (!values.build && !values.draft) run('npm', ['run', '--silent', 'soak', '--', '--check'])
// The download of `skep` suits all architectures, so only one of them builds it.
const formats = ['deb', 'rpm', 'tar', ...(arch === 'x64' ? ['cli'] : [])]
if (values.build) run('npm', ['run', 'package', '--', '--require-signed', '--out', directory, ...formats])
if (values.draft) createDraft()

function checkTag() {
  const git = (...args) => execFileSync('git', args, { encoding: 'utf8' })
  if (tag !== `v${version}`) refuse(`the tag is ${tag}, but package.json has the version ${version}`)
  if (git('tag', '--points-at', 'HEAD', '--list', tag) === '') refuse(`HEAD does not have the tag ${tag}`)
  if (git('status', '--porcelain') !== '') refuse('the working tree has uncommitted changes')
}

/** Returns the text of the changelog's first section, which must be this version's. */
function releaseNotes() {
  const [, section = ''] = readFileSync('CHANGELOG.md', 'utf8').split(/^## /m)
  const [, named, text] = /^(\S+) \(\d{4}-\d\d-\d\d\)\n([^]*)/.exec(section) ?? []
  if (named !== version) refuse(`the first section of CHANGELOG.md must be "${version} (YYYY-MM-DD)"`)
  return text.trim()
}

function createDraft() {
  const packages = [
    ...Object.values(architectures).flatMap((one) => Object.values(packageNames(version, one))),
    cliName,
  ]
  const missing = packages.filter((name) => !existsSync(join(directory, name)))
  if (missing.length > 0) refuse(`${directory} lacks ${missing.join(', ')}`)
  writeFileSync(join(directory, 'SHA256SUMS'), execFileSync('sha256sum', packages, { cwd: directory }))
  const flags = ['--draft', '--verify-tag', ...(version.includes('-') ? ['--prerelease'] : [])]
  const files = [...packages, 'SHA256SUMS'].map((name) => join(directory, name))
  run('gh', ['release', 'create', tag, ...flags, '--title', `Skep ${version}`, '--notes', notes, ...files])
}

function run(program, args) {
  const { status, error } = spawnSync(program, args, { stdio: 'inherit' })
  if (error !== undefined) throw error
  if (status !== 0) exit(1)
}

function refuse(reason) {
  console.error(`cannot release: ${reason}`)
  exit(1)
}
