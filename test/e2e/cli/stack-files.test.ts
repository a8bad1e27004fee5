import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { skepPath } from '../../lib/cluster/programs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

// `unit/cli/deploy/compare-sources` has more places for the files.

const files = {
  'compose.yaml': `
name: shop
services:
  web: { image: 'web:\${TAG:-dev}', configs: [site], deploy: &quick { update_config: { monitor: 100ms } } }
  db: { image: db, ports: ['5432:5432'], deploy: *quick }
  mail: { image: mail, profiles: [mail], deploy: *quick }
configs: { site: { file: dev.conf } }`,
  'our production.yaml': 'services: { db: { ports: !reset [] } }\nconfigs: { site: { file: live.conf } }',
  'production.env': 'TAG=1\nUNUSED=1',
  'dev.conf': 'dev',
  'live.conf': 'live',
}
const flags = "-f compose.yaml -f 'our production.yaml' --env-file production.env --profile mail"

test('a stack remembers its files', async (t) => {
  const skepd = await Skepd.start()
  t.after(() => skepd.stop())
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })
  function checkout(name: string) {
    const cwd = join(skepd.dir, name)
    const write = (path: string, text: string) => {
      mkdirSync(dirname(join(cwd, path)), { recursive: true })
      writeFileSync(join(cwd, path), text)
    }
    for (const [path, text] of Object.entries(files)) write(path, text)
    const run = (line: string, expected = 0) =>
      new Promise<string>((resolve) => {
        const script = `exec 2>&1; skep() { '${process.execPath}' -- '${skepPath}' "$@"; }; ${line}; echo "exit $?"`
        execFile(
          'sh',
          ['-c', script],
          { cwd, env: { ...process.env, DOCKER_HOST: skepd.host } },
          (_, output) => resolve(output),
        ).stdin?.end()
      }).then((output) => {
        assert.ok(output.endsWith(`exit ${expected}\n`), `${line}\n${output}`)
        return output
      })
    /** Returns the full command that a refusal prints. */
    const refuse = async (line: string) =>
      /^ {6}(skep .*)/m.exec(await run(line, 1))?.[1] ?? assert.fail(line)
    return { cwd, write, run, refuse }
  }
  const [laptop, ci] = [checkout('laptop'), checkout('ci')]
  const specs = async () =>
    JSON.stringify(
      ((await skepd.request('GET', '/services')).json() as { Spec: object }[]).map(({ Spec }) => Spec),
    )
  await laptop.run(`skep deploy ${flags}`)
  const deployed = await specs()

  await t.test('each command that applies them stops, and prints one that works', async () => {
    for (const words of ['deploy', 'up -d', 'deploy db --dry-run', 'run --no-deps web sh -c true'])
      assert.equal(await ci.refuse(`skep ${words}`), `skep -p shop ${flags} ${words}`)
    const full = await ci.refuse('skep deploy shop -dc compose.yaml')
    assert.equal(full, `skep -p shop ${flags} deploy -d`)
    await ci.run(full)
    assert.equal(await specs(), deployed)
  })

  await t.test('a restart applies none of the wrong files', async () => {
    ci.write('dev.conf', 'edited')
    assert.match(await ci.run('skep restart web', 4), /^ {6}skep .*production\.yaml.* restart web$/m)
    const configs = (text: string) => text.match(/shop_site\.\w+/g)
    assert.deepEqual(configs(await specs()), configs(deployed))
  })

  await t.test('a profile counts for deploy, and not for up', async () => {
    const others = flags.replace(' --profile mail', '')
    await ci.run(`skep ${others} up -d`)
    assert.match(await ci.run(`skep ${others} deploy`, 1), /profile mail, without which shop_mail gets no/)
  })

  await t.test(
    "CI may have an env file's variables in its shell, and the stack still remembers the file",
    async () => {
      const others = flags.replace(' --env-file production.env', '')
      rmSync(join(ci.cwd, 'production.env'))
      assert.match(await ci.run(`skep ${others} deploy`, 1), /lacks production\.env/)
      await ci.run(`TAG=1 skep ${others} deploy`)
      assert.equal(await laptop.refuse(`skep ${others} deploy`), `skep -p shop ${flags} deploy`)
    },
  )

  await t.test('flags confirm a change, which a failure and a rollback undo', async () => {
    laptop.write('broken.yaml', 'services: { web: { labels: { skep.sim.start: fail } } }')
    await laptop.run(`skep ${flags} -f broken.yaml deploy`, 2)
    await laptop.run(`skep ${flags} deploy`)
    await laptop.run('skep -f compose.yaml -f broken.yaml deploy --change-files --change-variable TAG', 2)
    assert.match(await laptop.refuse('skep -f compose.yaml -f broken.yaml deploy'), /production\.yaml/)
    await laptop.run('skep deploy --change-files --change-variable TAG && skep deploy --dry-run')
    assert.match(await specs(), /"PublishedPort":5432/)
    await laptop.run('skep rollback --to 1')
    assert.match(await laptop.refuse('skep deploy'), /production\.yaml/)
  })

  await t.test('the full command has the files of all services', async () => {
    for (const key of ['web', 'db']) {
      laptop.write(`${key}.yaml`, `services: { ${key}: { environment: [A=1] } }`)
      await laptop.run(`skep ${flags} -f ${key}.yaml up -d ${key}`)
    }
    await laptop.run(await laptop.refuse('skep up -d'))
    await laptop.run(`skep ${flags} up -d --change-files`)
  })

  await t.test('standard input is a file too, and other services of the stack have their own', async () => {
    const piped = `echo 'services: { tool: { image: tool } }' | skep -p shop -f - up -d`
    await laptop.run(`${piped} && ${piped} && skep ${flags} up -d`)
    assert.match(await laptop.run(`skep ${flags} deploy --prune`, 1), /with standard input/)
  })

  await t.test('a removal keeps them for the next deployment of the same project', async () => {
    await laptop.run('skep down shop --yes')
    assert.equal((await skepd.request('GET', '/skep/v1/stacks/shop/history')).status, 404)
    assert.equal(await laptop.refuse('skep up -d'), `skep -p shop ${flags} up -d`)
    await laptop.run(`skep ${flags} deploy --dry-run`, 10)

    const unrelated = checkout('unrelated')
    for (const path of Object.keys(files)) rmSync(join(unrelated.cwd, path))
    unrelated.write('docker-compose.yml', 'services: { web: { image: other } }')
    await unrelated.run('skep -p shop deploy --dry-run', 10)

    await laptop.run('skep up -d --change-files --change-variable TAG && skep down')
    await laptop.run('skep deploy --dry-run', 10)
  })
})
