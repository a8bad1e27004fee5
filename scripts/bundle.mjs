// Bundles the programs from src into dist/bin, without checking types: `node scripts/bundle.mjs`. Without a bundle,
// loading a thousand modules takes most of a daemon's startup time.
import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { basename, relative, resolve } from 'node:path'
import { argv, getBuiltinModule } from 'node:process'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { bundleDashboard } from '../dashboard/bundle.mjs'
import { licencesOf } from './licences.mjs'
import { resolveShellFiles, shellLoader } from './shell-files.mjs'

const nativePackages = ['better-sqlite3', 'koffi']
/** Packages that are not bundled. `@fastify/swagger-ui` has the pages at /docs. */
export const separatePackages = [...nativePackages, '@fastify/swagger-ui']
/**
 * Fastify loads these only for apps without their own compilers, and for tests. Parsing them took a tenth of the
 * startup time. gRPC loads `@grpc/proto-loader` only for features that Skep does not use.
 */
const unusedPackages = [
  '@fastify/ajv-compiler',
  '@fastify/fast-json-stringify-compiler',
  'light-my-request',
  '@grpc/proto-loader',
]

/**
 * Loads unbundled modules with `require`. An `import` reads every export, which defeats the lazy loading of Node.js:
 * for `node:http`, it loads all of `fetch`.
 * @type {import('esbuild').Plugin}
 */
const requireOutsiders = {
  name: 'require-outsiders',
  setup(bundler) {
    bundler.onResolve({ filter: /^[^.]/ }, ({ path, kind }) =>
      kind !== 'require-call' && (isBuiltin(path) || nativePackages.includes(path))
        ? { path, namespace: 'outside' }
        : undefined,
    )
    bundler.onLoad({ filter: /./, namespace: 'outside' }, ({ path }) => {
      const names = isBuiltin(path) ? Object.keys(getBuiltinModule(path)) : []
      // The bundler drops the exports that nothing imports, and the whole module if no remaining code uses it.
      const loaded = `const all = /* @__PURE__ */ (() => require('${path}'))()`
      const exported = names.map((name) => `export const ${name} = /* @__PURE__ */ (() => all.${name})()`)
      return { contents: [loaded, 'export default all', ...exported].join('\n') }
    })
  },
}

/**
 * Replaces the packages for system calls and CSI plugins, and the scripts for containers, with empty modules. `skep sim`
 * imports a worker's code, but simulated nodes run none of them.
 * @type {import('esbuild').Plugin}
 */
const omitHostPackages = {
  name: 'omit-host-packages',
  setup(bundler) {
    const filter = /^(koffi|@grpc\/grpc-js|protobufjs)$|\.sh\.js$/
    bundler.onResolve({ filter }, ({ path }) => ({ path, namespace: 'omitted' }))
    bundler.onLoad({ filter: /./, namespace: 'omitted' }, () => ({ contents: 'export default {}' }))
  },
}

/**
 * Gives the table of Compose's keys only the builders of TypeBox that it calls. Through the package's index, 300 modules
 * would each leave a wrapper in the bundle, which slows down `skep ps`.
 * @type {import('esbuild').Plugin}
 */
const pickTypeBuilders = {
  name: 'pick-type-builders',
  setup(bundler) {
    bundler.onResolve({ filter: /^typebox$/ }, ({ importer }) =>
      importer.includes('/src/compose/keys/')
        ? { path: relative('.', importer), namespace: 'builders' }
        : undefined,
    )
    bundler.onLoad({ filter: /./, namespace: 'builders' }, ({ path }) => {
      const names = new Set(readFileSync(path, 'utf8').match(/(?<=\bType\.)\w+(?=\()/g))
      const lines = [...names].map((name) => `export { ${name} } from './${name.toLowerCase()}.mjs'`)
      return { contents: lines.join('\n'), resolveDir: resolve('node_modules/typebox/build/type/types') }
    })
  },
}

/** The parts of features that each program loads. A small bundle of `skep` has only the files that replace its commands. */
const featureParts = {
  skepd: ['manager', 'worker', 'routes', 'metrics', 'socket', 'gateway'],
  skep: ['cli', 'worker'],
  deploy: ['./cli/deploy.js'],
}

/**
 * Joins the same part of all features into one module, and leaves out the parts that the program never loads. Each
 * `import()` splits the code that it shares with others.
 * @param {readonly string[]} loaded
 * @returns {import('esbuild').Plugin}
 */
function joinFeatureParts(loaded) {
  const partOf = (path) => path.split(/[./]+/)[1]
  return {
    name: 'join-feature-parts',
    setup(bundler) {
      bundler.onResolve({ filter: /^\.\// }, ({ path, kind, importer }) => {
        if (kind !== 'dynamic-import' || !/\/src\/features\/\w+\/index\.ts$/.test(importer)) return undefined
        if (loaded.includes(path)) return undefined
        if (!loaded.includes(partOf(path))) return { path: `unused:${path}`, external: true }
        // `skep` runs one command, and must not load the others.
        return partOf(path) === 'cli' ? undefined : { path: partOf(path), namespace: 'features' }
      })
      bundler.onResolve({ filter: /^features:/ }, ({ path }) => ({
        path: path.replace('features:', ''),
        namespace: 'features',
      }))
      bundler.onLoad({ filter: /./, namespace: 'features' }, ({ path: part }) => {
        const names = readdirSync('src/features').filter((name) => !name.includes('.'))
        const lines = names.flatMap((name) =>
          [...readFileSync(`src/features/${name}/index.ts`, 'utf8').matchAll(/import\('(.+?)'\)\)\.(\w+)/g)]
            .filter(([, path]) => partOf(path) === part)
            .map(([, path, value]) => `export { ${value} } from './${name}/${path}'`),
        )
        return { contents: lines.join('\n'), resolveDir: resolve('src/features') }
      })
    },
  }
}

/** The modules that every skepd loads, and those that every manager adds in this order. */
const daemonCode = [resolve('src/daemon/daemon.ts'), 'features:worker', 'features:routes']
const managerCode = [resolve('src/node/manager/manager-code.ts'), 'features:manager']

/**
 * Makes each module that skepd loads on demand import all code that is already loaded by then. The bundler writes a
 * file for each set of such modules that share code, so a manager would otherwise start from hundreds of files.
 * @type {import('esbuild').Plugin}
 */
const keepLoadedCodeTogether = {
  name: 'keep-loaded-code-together',
  setup(bundler) {
    const namespace = 'on-demand'
    bundler.onResolve({ filter: /^\./ }, async ({ path, kind, importer, resolveDir, pluginData }) => {
      if (kind !== 'dynamic-import' || pluginData === namespace) return undefined
      const found = await bundler.resolve(path, { kind, importer, resolveDir, pluginData: namespace })
      if (found.external || found.errors.length > 0) return found
      return { path: relative('.', found.path), namespace, pluginData: found.namespace }
    })
    bundler.onLoad({ filter: /./, namespace }, ({ path, pluginData }) => {
      const module = pluginData === 'features' ? `features:${path}` : resolve(path)
      const isManagers = /(^|\/)manager(\/|$)/.test(path)
      const all = isManagers ? [...daemonCode, ...managerCode] : daemonCode
      const earlier = module === managerCode[0] ? daemonCode : all
      const lines = earlier.map((name) => `import ${JSON.stringify(name)}`)
      return { contents: [...lines, `export * from ${JSON.stringify(module)}`].join('\n'), resolveDir: '.' }
    })
  },
}

/**
 * Replaces `src/routes/replies.ts` with its value. Equal structures are written once, because most replies share them.
 * @returns {Promise<import('esbuild').Plugin>}
 */
async function computedReplies() {
  const entryPoints = ['src/routes/replies.ts']
  const { outputFiles } = await build({
    entryPoints,
    bundle: true,
    format: 'esm',
    platform: 'node',
    write: false,
  })
  const { replies } = await import(
    `data:text/javascript;base64,${Buffer.from(outputFiles[0].contents).toString('base64')}`
  )
  const names = new Map()
  const codeOf = (value) => {
    if (typeof value !== 'object' || Array.isArray(value)) return JSON.stringify(value)
    const fields = Object.entries(value).filter(([, field]) => field !== undefined)
    const code = `{${fields.map(([key, field]) => `${JSON.stringify(key)}:${codeOf(field)}`).join()}}`
    return names.get(code) ?? names.set(code, `s${names.size}`).get(code)
  }
  const exported = `export const replies = ${codeOf(replies)}`
  const contents = [...[...names].map(([code, name]) => `const ${name} = ${code}`), exported].join('\n')
  return {
    name: 'computed-replies',
    setup: (bundler) => bundler.onLoad({ filter: /\/src\/routes\/replies\.ts$/ }, () => ({ contents })),
  }
}

/** Returns the sources of the features' own programs, by name. */
function featurePrograms() {
  const paths = readdirSync('src/features', { recursive: true, encoding: 'utf8' }).filter((path) =>
    path.endsWith('-main.ts'),
  )
  return Object.fromEntries(paths.map((path) => [basename(path, '.ts'), `src/features/${path}`]))
}

/** @param {string} out the programs go into its directory `bin`. */
export async function bundle(out) {
  const directory = `${out}/bin`
  const startedAt = new Date()
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  // Each program is bundled separately. Shared chunks would be many small files, which slow down the daemon's start.
  const programs = {
    skepd: 'src/main.ts',
    // Holds the API's socket for containers while skepd restarts.
    'relay-main': 'src/worker/executor/socket-mounts/relay-main.ts',
    // Switches a host from Docker's swarm mode, which restarts skepd.
    'migration-main': 'src/migrate/migration-main.ts',
    // Entry points of threads and child processes, which the programs start by file name.
    worker: 'src/env/db/worker.ts',
    'copy-worker': 'src/env/db/copy-worker.ts',
    'archive-main': 'src/worker/transfer/archive/archive-main.ts',
    'translator-main': 'src/deploy/translator-main.ts',
    'dns-monitor': 'src/worker/dataplane/dns/dns-monitor.ts',
    'dns-server': 'src/worker/dataplane/dns/dns-server.ts',
    // Forwards IPv6 clients of published ports while skepd restarts.
    'ipv6-proxy-main': 'src/worker/dataplane/ports/ipv6-proxy-main.ts',
    ...featurePrograms(),
  }
  const replies = await computedReplies()
  const inputs = await Promise.all([
    ...Object.entries(programs).map(([name, source]) => bundleProgram(directory, source, name, replies)),
    bundleCli(directory, replies),
    bundleDashboard(`${directory}/ui`),
  ])
  writeFileSync(`${directory}/LICENCES`, licencesOf([...new Set(inputs.flat())]))
  for (const program of ['skepd', 'skep']) chmodSync(`${directory}/${program}.js`, 0o755)
  // `bundleChanged` reads this time. Only a complete build has the file, and an edit during the build is newer.
  utimesSync(`${directory}/LICENCES`, startedAt, startedAt)
}

/** Without a listener, SIGUSR1 opens the debugger of Node.js on 127.0.0.1:9229, where any user can run code. */
const closeDebugger = "if (process.listenerCount('SIGUSR1') === 0) process.on('SIGUSR1', () => {});"

/**
 * Bundled CommonJS packages need `require` for Node's built-in modules. Some also try optional packages, such as
 * `bufferutil`. Node.js would look for those in `~/.node_modules` and in every directory above the program, where
 * others may be able to write. So this `require` loads only the native packages, which are part of the installation.
 */
const defineRequire = `import { createRequire, isBuiltin as isBuiltinModule } from 'node:module';
const require = (name) => {
  if (isBuiltinModule(name) || ${JSON.stringify(nativePackages)}.includes(name)) return createRequire(import.meta.url)(name);
  throw new Error(name + ' is not part of Skep');
};`

/**
 * The start of `skep`. Its `require` loads no file at all. The code must work as CommonJS and as a module, because
 * a `package.json` near the download decides which it is.
 */
const cliHeader = `#!/usr/bin/env node
if (process.getBuiltinModule === undefined) {
  console.error('skep needs Node.js 20.19 or newer, but this is ' + process.version);
  process.exit(1);
}
${closeDebugger}
(() => {
'use strict';
const require = (name) => {
  const builtin = process.getBuiltinModule(name);
  if (builtin === undefined) throw new Error(name + ' is not part of Skep');
  return builtin;
};
const importMetaUrl = require('node:url').pathToFileURL(require('node:fs').realpathSync(process.argv[1])).href;`

/**
 * Leaves all other commands of the core out of a bundle.
 * @param {readonly string[]} commands
 * @returns {import('esbuild').Plugin}
 */
function keepCommands(commands) {
  const loaders = readFileSync('src/cli/program.ts', 'utf8').matchAll(
    /'(\w+)',\s+async .*?import\('(.+?)'\)/g,
  )
  const paths = new Map(Array.from(loaders, ([, command, path]) => [command, path]))
  const missing = commands.find((command) => !paths.has(command))
  if (missing !== undefined) throw new Error(`src/cli/program.ts has no loader for the command ${missing}`)
  const unused = new Set(paths.values())
  for (const command of commands) unused.delete(paths.get(command))
  return {
    name: 'keep-commands',
    setup(bundler) {
      bundler.onResolve({ filter: /^\.\// }, ({ path, importer }) => {
        const isUnused = importer.endsWith('/src/cli/program.ts') && unused.has(path)
        return isUnused ? { path: `unused:${path}`, external: true } : undefined
      })
    },
  }
}

/**
 * Bundles `skep`: see src/cli/start.ts. `skep-all.js` works alone, and is also the download. Shared chunks would be
 * slower, because `skep ps` would load 50 of them.
 * @returns {Promise<readonly string[]>} the files that went into it.
 */
async function bundleCli(directory, replies) {
  const builds = [
    bundleCliFile('src/cli/start.ts', `${directory}/skep.js`, optionsOf('start', replies)),
    bundleCliFile('src/cli-main.ts', `${directory}/skep-all.js`, optionsOf('skep', replies)),
  ]
  for (const [name, commands] of Object.entries(JSON.parse(readFileSync('src/cli/bundles.json', 'utf8')))) {
    const options = optionsOf(name, replies)
    options.plugins.push(keepCommands(commands), pickTypeBuilders)
    builds.push(bundleCliFile('src/cli-main.ts', `${directory}/skep-${name}.js`, options))
  }
  const inputs = (await Promise.all(builds)).flat()
  // The download carries only these.
  writeFileSync(`${directory}/LICENCES-skep`, licencesOf([...new Set(inputs)]))
  return inputs
}

/**
 * The file is not minified, so that people can read what they give access to their servers.
 * @returns {Promise<readonly string[]>} the files that went into it.
 */
async function bundleCliFile(source, path, options) {
  const { metafile } = await build({
    ...options,
    entryPoints: [source],
    outfile: path,
    format: 'iife',
    splitting: false,
    define: { 'import.meta.url': 'importMetaUrl' },
    banner: { js: cliHeader },
    footer: { js: '})();' },
  })
  // With one letter outside ASCII, Node.js would need twice the time to read the file.
  const escape = (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`
  writeFileSync(path, readFileSync(path, 'utf8').replaceAll(/[\u0080-\uffff]/g, escape))
  return Object.keys(metafile.inputs)
}

/** @returns {Promise<readonly string[]>} the files that went into the program. */
async function bundleProgram(directory, source, name, replies) {
  const { metafile } = await build({
    ...optionsOf(name, replies),
    entryPoints: { [name]: source },
    outdir: directory,
    banner: { js: defineRequire + closeDebugger },
    // Minify, because Node.js parses the whole text at each start and keeps it in memory. Keep names, for stack traces
    // and profiles.
    minifyWhitespace: true,
    lineLimit: 200,
  })
  return Object.keys(metafile.inputs)
}

/** @returns {import('esbuild').BuildOptions} */
function optionsOf(name, replies) {
  const plugins = [requireOutsiders, resolveShellFiles, joinFeatureParts(featureParts[name] ?? []), replies]
  const firstPlugins = { skep: [omitHostPackages], skepd: [keepLoadedCodeTogether] }
  return {
    bundle: true,
    metafile: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node20',
    loader: shellLoader,
    external: [...separatePackages, ...unusedPackages],
    plugins: [...(firstPlugins[name] ?? []), ...plugins],
    // For stack traces and debuggers.
    sourcemap: true,
    sourcesContent: false,
    logLevel: 'warning',
  }
}

if (argv[1] === fileURLToPath(import.meta.url)) await bundle('dist')
