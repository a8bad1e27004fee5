// Compiles what has changed. `node scripts/compile.mjs` builds the programs, and `--tests` also builds the modules that
// tests run. It does not check types: `npm test` and `npm run lint` do.
import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { argv } from 'node:process'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { bundle } from './bundle.mjs'
import { shellLoader } from './shell-files.mjs'

/**
 * Bundles the programs unless they are newer than everything that goes into them.
 * @param {string} out as of `bundle`.
 */
export async function bundleChanged(out) {
  const inputs = ['src', 'dashboard', 'scripts', 'package.json', 'package-lock.json'].flatMap(withContents)
  const builtAtMs = changedAtMs(`${out}/bin/LICENCES`)
  if (inputs.some((path) => changedAtMs(path) > builtAtMs)) await bundle(out)
}

/**
 * Compiles each changed file into a module of its own, for tests.
 * @param {string} out
 */
export async function compileChanged(out) {
  const sources = ['src', 'test', 'bench', 'dashboard/src']
    .flatMap(withContents)
    .filter((path) => /\.(ts|json)$|^src\/.*\.sh$/.test(path))
    .filter((path) => !/\.d\.ts$|^test\/e2e\/api\/sdks\/typescript\//.test(path))
  const outputOf = (path) => join(out, path.replace(/\.ts$/, '.js').replace(/\.sh$/, '.sh.js'))
  const changed = sources.filter((path) => changedAtMs(path) > changedAtMs(outputOf(path)))
  await build({
    entryPoints: changed.map((path) => (path.endsWith('.sh') ? { in: path, out: path } : path)),
    outdir: out,
    outbase: '.',
    format: 'esm',
    target: 'node20.19',
    sourcemap: true,
    sourcesContent: false,
    loader: { '.json': 'copy', ...shellLoader },
    logLevel: 'warning',
  })
  await bundleTypebox(join(out, 'node_modules/typebox'))
}

/**
 * Writes a bundled copy of typebox, which the compiled modules find first. Loading its hundreds of files took most test
 * processes longer than their tests.
 */
async function bundleTypebox(directory) {
  const manifest = join(directory, 'package.json')
  if (changedAtMs(manifest) > changedAtMs('package-lock.json')) return
  const parts = ['compile', 'schema', 'value'].map((name) => [name, `typebox/${name}`])
  await build({
    entryPoints: { index: 'typebox', ...Object.fromEntries(parts) },
    outdir: directory,
    bundle: true,
    splitting: true,
    format: 'esm',
    logLevel: 'warning',
  })
  writeFileSync(manifest, JSON.stringify({ type: 'module', exports: { '.': './index.js', './*': './*.js' } }))
}

/**
 * Returns the path and everything below it. Directories are included, because deleting a file changes only its
 * directory's time.
 */
function withContents(path) {
  const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
  const below = isDirectory ? readdirSync(path, { recursive: true, encoding: 'utf8' }) : []
  return [path, ...below.map((name) => join(path, name))]
}

function changedAtMs(path) {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

if (argv[1] === fileURLToPath(import.meta.url)) {
  await (argv[2] === '--tests' ? compileChanged('dist') : bundleChanged('dist'))
}
