// Runs the benchmarks on what users get: `node scripts/bench.mjs [OPTIONS]`. It unpacks the files of the packages, and
// runs bench/main.ts with their Node.js. See bench/README.md.
//   --running-node   uses the running Node.js instead, to compare the two
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { runningNode, unverifiedNode } from '../packaging/node.mjs'
import { npmPack } from '../packaging/npm-pack.mjs'
import { daemonSettings, makeTree } from '../packaging/tree.mjs'
import { bundleChanged, compileChanged } from './compile.mjs'

const out = resolve('build/bench')
const root = join(out, 'package')
const installed = join(root, 'usr/lib/skep')
const args = process.argv.slice(2)

await bundleChanged('dist')
await compileChanged(out)
const { cacheDirectory } = await import(join(out, 'test/lib/runner/cache.js'))
unpack(args.includes('--running-node') ? runningNode() : unverifiedNode(cacheDirectory()))
// The compiled benchmarks look for the programs and for SQLite's addon in these places.
link(join(out, 'bin'), join(installed, 'dist/bin'))
link(join(out, 'node_modules/better-sqlite3'), join(installed, 'node_modules/better-sqlite3'))

// Node.js parses these certificates at each start, and users rarely have any. Only downloads get them.
const { NODE_EXTRA_CA_CERTS: certificates, ...others } = process.env
// Most suites start skepd with Node.js, and not with the package's launcher.
const daemonVariables = { ...daemonSettings.variables, NODE_OPTIONS: daemonSettings.flags.join(' ') }
const { status } = spawnSync(
  join(installed, 'bin/node'),
  [join(out, 'bench/main.js'), ...args.filter((arg) => arg !== '--running-node')],
  {
    stdio: 'inherit',
    env: {
      ...others,
      SKEP_TEST_EXTRA_CA_CERTS: certificates,
      SKEP_TEST_SKEPD_VARIABLES: JSON.stringify(daemonVariables),
    },
  },
)
process.exit(status ?? 1)

/** @param {import('../packaging/node.mjs').Runtime} runtime */
function unpack(runtime) {
  rmSync(root, { recursive: true, force: true })
  mkdirSync(root)
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'))
  const { tarball } = npmPack('.', root)
  makeTree(root, { version, date: '2000-01-01', tarball, runtime })
  execFileSync(join(installed, 'bin/fill-compile-cache'))
}

function link(path, target) {
  rmSync(path, { force: true })
  symlinkSync(target, path)
}
