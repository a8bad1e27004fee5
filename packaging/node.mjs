// The Node.js that the packages bundle, and the SQLite addon compiled for it.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { env, execPath } from 'node:process'
import { checkRelease } from './node-release.mjs'
import { npmPack } from './npm-pack.mjs'

const { version, integrity, releaseKeys } = JSON.parse(readFileSync('packaging/node.json', 'utf8'))
const addonFile = 'build/Release/better_sqlite3.node'
const addonPackage = 'node_modules/better-sqlite3'
/** The caller's flags would override the `-O3` of the addon's own build. */
const noFlags = { CFLAGS: '', CXXFLAGS: '', CPPFLAGS: '', MAKEFLAGS: '' }

/**
 * @typedef {object} Runtime
 * @property {string} node path of the program
 * @property {string} addon path of `better_sqlite3.node`
 * @property {string} [licence] path of Node.js' own
 */

/**
 * The Node.js that runs this script, which saves the download. It never gets the addon in the project's `node_modules`,
 * because `.ci/npm-ci` does not optimize that one.
 * @returns {Runtime}
 */
export function runningNode() {
  const prefix = resolve(execPath, '../..')
  // The benchmarks run on the Node.js of an unpacked package, and the tests on a download. Both have their own addon.
  const own = [addonPackage, addonName()].map((name) => join(prefix, name, addonFile)).find(existsSync)
  const directory = resolve('build', `running-node-${process.versions.node}-${process.arch}`, addonName())
  return { node: execPath, addon: own ?? compiledAddon(prefix, directory, process.arch) }
}

/**
 * Returns the Node.js version in `node.json`. These are the nodejs.org builds, which run on any recent distribution.
 * Distributions' own builds need their own libraries, and many are too old.
 * @param {string} arch of Node.js. For another one than this machine's, `CC` and `CXX` must name cross compilers.
 * @param {{ requireSigned?: boolean }} options whether to fail if Node's signed checksums are out of reach
 * @returns {Runtime}
 */
export function pinnedNode(arch = process.arch, { requireSigned = false } = {}) {
  const directory = downloaded('build', arch)
  const obstacle = checkRelease(directory, { version, arch, releaseKeys })
  const unchecked = `Node.js ${version} is not checked against its signed checksums: ${obstacle}`
  if (obstacle !== undefined && requireSigned) throw new Error(unchecked)
  console.error(obstacle === undefined ? `Node.js ${version} matches its signed release.` : `! ${unchecked}`)
  return withAddon(directory, arch)
}

/**
 * Like `pinnedNode`, but relies on the checksum in `node.json` alone, so that tests need only the npm registry.
 * @param {string} cache the directory that keeps the download and the addon
 * @param {string} arch
 * @returns {Runtime}
 */
export function unverifiedNode(cache, arch = process.arch) {
  return withAddon(downloaded(cache, arch), arch)
}

/**
 * Like `unverifiedNode`, with an addon that compiles in half the time. Only the tests of the gate may use it.
 * @param {string} cache
 * @returns {Runtime}
 */
export function nodeForGate(cache) {
  const directory = downloaded(cache, process.arch)
  const flags = { ...noFlags, CFLAGS: '-Og', CXXFLAGS: '-Og' }
  const addon = compiledAddon(directory, join(directory, addonName('quick')), process.arch, flags)
  return { node: join(directory, 'bin/node'), addon }
}

/** @returns {Runtime} */
function withAddon(directory, arch) {
  return {
    node: join(directory, 'bin/node'),
    addon: compiledAddon(directory, join(directory, addonName()), arch),
    licence: join(directory, 'LICENSE'),
  }
}

/** Earlier checkouts use this name without the suffix, for an addon that may be a download or not optimized. */
function addonName(suffix = 'optimized') {
  const { version: addonVersion } = JSON.parse(readFileSync(`${addonPackage}/package.json`, 'utf8'))
  return `better-sqlite3-${addonVersion}-${suffix}`
}

/**
 * Downloads Node.js from the npm registry, unless `parent` has it already.
 * @param {string} parent
 * @param {string} arch
 * @returns {string} its directory, which appears when it is complete.
 */
function downloaded(parent, arch) {
  const directory = resolve(parent, `node-${version}-${arch}`)
  if (existsSync(directory)) return directory
  const name = `node-linux-${arch}@${version}`
  buildAside(directory, (part) => {
    const packed = npmPack(name, part)
    if (packed.integrity !== integrity[arch])
      throw new Error(`${name} is not the one that packaging/node.json names`)
    execFileSync('tar', ['-xzf', packed.tarball, '-C', part, '--strip-components=1', '--no-same-owner'])
    rmSync(packed.tarball)
  })
  return directory
}

/**
 * Compiles the addon for that Node.js, unless `directory` exists. Its own install script would download it instead,
 * without any check.
 * @param {string} node directory with `bin` and `include`
 * @param {string} directory appears when it is complete
 * @param {string} arch
 * @param {typeof noFlags} flags
 * @returns {string} the path of the addon.
 */
function compiledAddon(node, directory, arch, flags = noFlags) {
  const addon = join(directory, addonFile)
  if (existsSync(directory)) return addon
  buildAside(directory, (part) => {
    cpSync(addonPackage, part, {
      recursive: true,
      dereference: true,
      filter: (path) => path !== `${addonPackage}/build`,
    })
    execFileSync('npm', ['run', 'build-release'], {
      cwd: part,
      // Standard output lists only the packages.
      stdio: ['ignore', process.stderr, process.stderr],
      env: { ...env, ...flags, npm_config_nodedir: node, npm_config_arch: arch },
    })
  })
  return addon
}

/**
 * Builds a directory under a name of its own, and then renames it. Runs of the tests that share a cache may do this at
 * once, and the first result stays.
 * @param {string} directory
 * @param {(part: string) => void} build fills the empty directory `part`
 */
function buildAside(directory, build) {
  mkdirSync(dirname(directory), { recursive: true })
  const scratch = mkdtempSync(`${directory}.`)
  // Unlike `scratch`, this gets the usual permissions.
  const part = join(scratch, 'part')
  try {
    mkdirSync(part)
    build(part)
    if (!existsSync(directory)) renameSync(part, directory)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}
