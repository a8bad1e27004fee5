// Builds the packages from dist/bin: `npm run package -- [OPTIONS] [deb|rpm|tar|cli|image...]`, by default all of them. The
// target `directory` writes the installed files, for inspection or tests.
//   --out DIR        the output directory (default build/packages)
//   --version V      overrides the version in package.json
//   --running-node   bundles the running Node.js instead of the one in node.json, and compresses less. Both speed up tests
//   --require-signed fails if the Node.js in node.json cannot be checked against its signed checksums
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { arch, env, exit } from 'node:process'
import { parseArgs } from 'node:util'
import { architectures, buildCli, buildDeb, buildRpm, buildTar } from './formats.mjs'
import { pinnedNode, runningNode } from './node.mjs'
import { npmPack } from './npm-pack.mjs'
import { makeTree } from './tree.mjs'

const packages = { deb: buildDeb, rpm: buildRpm, tar: buildTar, cli: buildCli, image: buildImage }
const builders = { ...packages, directory: copyTree }
/** The program that builds a package, arguments that test it, and what to do if the test fails. */
const tools = {
  deb: { program: 'dpkg-shlibdeps', args: ['--version'], remedy: 'install dpkg-dev' },
  rpm: { program: 'rpmbuild', args: ['--version'], remedy: 'install rpmbuild' },
  image: { program: 'docker', args: ['version'], remedy: 'start a Docker engine' },
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    out: { type: 'string', default: 'build/packages' },
    version: { type: 'string', default: JSON.parse(readFileSync('package.json', 'utf8')).version },
    'running-node': { type: 'boolean', default: false },
    'require-signed': { type: 'boolean', default: false },
  },
})
const wanted = positionals.length === 0 ? Object.keys(packages) : positionals
const unknown = wanted.find((name) => !(name in builders))
if (unknown !== undefined)
  throw new Error(`no package is called "${unknown}": use deb, rpm, tar, cli or image`)
const chosen = wanted.filter(canBuild)
if (chosen.length < positionals.length) exit(1)
const architecture = architectures[arch]
if (architecture === undefined) throw new Error(`there are no packages for ${arch}`)

const { version } = values
const out = resolve(values.out)
mkdirSync(out, { recursive: true })
// Use the commit time for timestamps, so that builds are reproducible.
env.SOURCE_DATE_EPOCH ??= execFileSync('git', ['log', '-1', '--format=%ct'], { encoding: 'utf8' }).trim()
const date = new Date(Number(env.SOURCE_DATE_EPOCH) * 1000).toISOString().slice(0, 10)

const requireSigned = values['require-signed']
if (requireSigned && values['running-node']) throw new Error('--require-signed cannot check --running-node')
const runtime = values['running-node'] ? runningNode() : pinnedNode(arch, { requireSigned })
const zstdLevel = values['running-node'] ? 1 : 9
const directory = mkdtempSync(join(tmpdir(), 'skep-package-'))
try {
  const { tarball } = npmPack('.', directory)
  const root = join(directory, 'root')
  makeTree(root, { version, date, tarball, runtime })
  execFileSync('find', [root, '-exec', 'touch', '-h', '-d', `@${env.SOURCE_DATE_EPOCH}`, '{}', '+'])
  for (const name of chosen) {
    console.log(builders[name]({ root, out, version, architecture, zstdLevel }))
  }
} finally {
  rmSync(directory, { recursive: true })
}

/** Prints the reason if this machine cannot build the package. */
function canBuild(name) {
  const tool = tools[name]
  if (tool === undefined || spawnSync(tool.program, tool.args).status === 0) return true
  console.error(`cannot build the ${name}: ${tool.remedy}`)
  return false
}

function copyTree({ root, out }) {
  const path = join(out, 'directory')
  cpSync(root, path, { recursive: true, verbatimSymlinks: true })
  return path
}

/** @returns {string} the name of the image. */
function buildImage({ version }) {
  const name = `skep:${version}`
  execFileSync('docker', ['build', '--tag', name, '.'], { stdio: ['ignore', 'ignore', 'inherit'] })
  return name
}
