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

/**
 * @typedef {object} Runtime
 * @property {string} node path of the program
 * @property {string} addon path of `better_sqlite3.node`
 * @property {string} [licence] path of Node.js' own
 */

/** The Node.js that runs this script. Saves the download and the compiler's time. @returns {Runtime} */
export function runningNode() {
  const addon = join(addonPackage, addonFile)
  // The benchmarks run on the Node.js of an unpacked package, which has its own addon.
  const packaged = resolve(execPath, '../..', addon)
  return { node: execPath, addon: existsSync(packaged) ? packaged : addon }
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

/** @returns {Runtime} */
function withAddon(directory, arch) {
  const addonVersion = JSON.parse(readFileSync(`${addonPackage}/package.json`, 'utf8')).version
  const addon = join(directory, `better-sqlite3-${addonVersion}`)
  // Only node-gyp writes this file, so an addon without it is a download.
  if (!existsSync(join(addon, 'build/config.gypi'))) compileAddon(directory, addon, arch)
  return {
    node: join(directory, 'bin/node'),
    addon: join(addon, addonFile),
    licence: join(directory, 'LICENSE'),
  }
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
 * Compiles the addon for that Node.js. Its own install script would download it instead, without any check.
 * @param {string} node directory with `bin` and `include`
 * @param {string} directory appears when it is complete
 * @param {string} arch
 */
function compileAddon(node, directory, arch) {
  rmSync(directory, { recursive: true, force: true })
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
      env: { ...env, npm_config_nodedir: node, npm_config_target: version, npm_config_arch: arch },
    })
  })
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
