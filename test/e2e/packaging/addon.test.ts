// With a network, better-sqlite3 installs an addon from GitHub without any check. A server on loopback plays GitHub.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { createReadStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { needs } from '../../lib/needs.js'

const addon = 'build/Release/better_sqlite3.node'
const readJson = (path: string) => JSON.parse(readFileSync(path, 'utf8')) as Record<string, unknown>

test(
  "no build downloads SQLite's addon, and each package gets an optimized one",
  { skip: needs('apt') },
  async (t) => {
    const root = mkdtempSync(join(tmpdir(), 'skep-addon-'))
    t.after(() => rmSync(root, { recursive: true }))
    let requests = 0
    const github = createServer((_, response) => {
      requests++
      createReadStream(join(root, 'download.tar.gz')).pipe(response)
    })
    await once(github.listen(0, '127.0.0.1'), 'listening')
    t.after(() => github.close())
    const origin = `http://127.0.0.1:${(github.address() as AddressInfo).port}`
    const env = {
      PATH: `${resolve(process.execPath, '..')}:${process.env['PATH']}:${resolve('node_modules/.bin')}`,
      HOME: root,
      SOURCE: resolve('.'),
      npm_config_offline: 'true',
      npm_config_better_sqlite3_binary_host: origin,
      NODEJS_ORG_MIRROR: origin,
      SKEP_TEST_CACHE: join(root, 'cache'),
    }
    const sh = async (script: string) =>
      (await promisify(execFile)('sh', ['-ec', script], { cwd: root, env })).stdout.trim()

    // The package has its real scripts, but one line of C instead of SQLite.
    await sh(`mkdir -p package packaging build/Release; cp $SOURCE/packaging/node.json packaging
    printf '#ifdef __OPTIMIZE__\\n#define TEXT "optimized"\\n#else\\n#define TEXT "slow"\\n#endif\\n' >package/addon.c
    echo 'char text[] = "compiled " TEXT; void *napi_register_module_v1() { return 0; }' >>package/addon.c
    sed 's/"compiled " TEXT/"downloaded"/' package/addon.c | gcc -shared -fPIC -x c -o ${addon} -
    tar -czf download.tar.gz ${addon}; rm -r build
    echo '{ "targets": [{ "target_name": "better_sqlite3", "sources": ["addon.c"] }] }' >package/binding.gyp`)
    const { name, version, scripts } = readJson('node_modules/better-sqlite3/package.json')
    writeFileSync(join(root, 'package/package.json'), JSON.stringify({ name, version, scripts }))
    const project = {
      dependencies: { 'better-sqlite3': 'file:addon.tgz' },
      scripts: { package: 'sh package.sh' },
    }
    writeFileSync(join(root, 'package.json'), JSON.stringify(project))
    await sh('tar -czf addon.tgz package; npm install --ignore-scripts')
    const installed = `node_modules/better-sqlite3/${addon}`
    const originOf = (path: string) => sh(`grep -a -o -E 'downloaded|compiled [a-z]+' ${path}`)

    await t.test("the package's own script does", async () => {
      await sh('cd node_modules/better-sqlite3; npm run install; rm -r ~/.npm/_prebuilds')
      assert.deepEqual([await originOf(installed), requests], ['downloaded', 1])
    })

    const [, inImage = ''] = /^RUN ((?:.*\\\n)*.*)/m.exec(readFileSync('Dockerfile', 'utf8')) ?? []
    for (const [user, script, expected] of [
      ['the image', inImage, 'compiled optimized'],
      ['the gate', '$SOURCE/.ci/npm-ci', 'compiled slow'],
    ])
      await t.test(`${user} compiles it`, async () => {
        await sh(`rm -r node_modules\n${script}`)
        assert.deepEqual([await originOf(installed), requests], [expected, 1])
      })

    // From here on, everything offers the gate's addon: `node_modules`, an earlier checkout's cache, and the flags.
    const node = `node-${String(readJson('packaging/node.json')['version'])}-${process.arch}`
    const earlier = `${node}/better-sqlite3-${String(version)}`
    await sh(`mkdir -m 700 cache; mkdir cache/${node}; cp -r node_modules/better-sqlite3 cache/${earlier}
    ln -s ${resolve(process.execPath, '../../include')} cache/${node}`)
    const evaluate = (module: string, expression: string, program = 'node') =>
      sh(`CFLAGS=-O0 CXXFLAGS=-O0 CPPFLAGS=-O0 MAKEFLAGS=CFLAGS=-O0 ${program} --input-type=module \\
      -e 'import * as module from "${module}"; console.log(module.${expression})'`)

    await t.test('the packages, the benchmarks and the long tests compile their own', async () => {
      const path = await evaluate(resolve('packaging/node.mjs'), 'unverifiedNode("cache").addon')
      assert.deepEqual([await originOf(path), requests], ['compiled optimized', 1])
    })

    await t.test('so does --running-node', async () => {
      // The tests' own Node.js already has an addon beside it.
      await sh(`mkdir -p other/bin; cp ${process.execPath} other/bin; cp -P cache/${node}/include other`)
      const path = await evaluate(resolve('packaging/node.mjs'), 'runningNode().addon', 'other/bin/node')
      assert.deepEqual([await originOf(path), requests], ['compiled optimized', 1])
    })

    await t.test("an earlier commit's package gets the optimized one, and no flags", async () => {
      const script = `mkdir build/packages; cp build/${earlier}/${addon} build/packages
      echo "$CFLAGS$CXXFLAGS$CPPFLAGS$MAKEFLAGS" >build/packages/flags`
      writeFileSync(join(root, 'package.sh'), script)
      await sh(`git init -q; git add addon.tgz package.sh package*.json
      git -c user.name=Tester -c user.email=tester@example.org commit -qm earlier`)
      const built = await evaluate(
        import.meta.resolve('../../lib/release/history.js'),
        'buildPackageOf("HEAD")',
      )
      assert.equal(await originOf(`${built}/better_sqlite3.node`), 'compiled optimized')
      assert.equal(await sh(`cat ${built}/flags`), '')
    })
  },
)
