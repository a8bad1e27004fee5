import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { findProgram } from '../../lib/needs.js'

test("Compose's flags and verbs on the simulated engine", async (t) => {
  const skepd = await Skepd.start({ engine: 'simulated' })
  const directory = mkdtempSync(join(tmpdir(), 'skep-up-'))
  t.after(async () => {
    rmSync(directory, { recursive: true })
    await skepd.stop()
  })
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })

  const file = join(directory, 'shop.yaml')
  const quick = { deploy: { update_config: { monitor: '1ms' } } }
  function write(image: string, more: object = {}): void {
    const services = {
      web: { ...quick, image, depends_on: ['db'], configs: ['site'] },
      db: { ...quick, image, volumes: ['data:/data'] },
      mail: { ...quick, image },
      tool: { ...quick, image, profiles: ['tools'] },
      ...more,
    }
    const configs = { site: { content: image } }
    writeFileSync(file, JSON.stringify({ name: 'shop', services, volumes: { data: {} }, configs }))
  }
  const run = (line: string) => skep({ skepd }, ['-f', file, ...line.split(' ')])
  async function ok(line: string): Promise<string> {
    const { code, stdout, stderr } = await run(line)
    assert.equal(code, 0, `${line}: ${stdout}${stderr}`)
    return stdout
  }
  /** Lists the running tasks, as in `shop_web app:1`. */
  async function running(): Promise<readonly string[]> {
    const lines = (await ok('ps --format json')).match(/.+/g) ?? []
    return lines
      .map((line) => JSON.parse(line) as { Name: string; Image: string })
      .map(({ Name, Image }) => `${Name} ${Image}`)
  }
  async function specOf(name: string): Promise<ServiceSpec> {
    return ((await skepd.request('GET', `/services/${name}`)).json() as { Spec: ServiceSpec }).Spec
  }

  await t.test(
    'a name deploys its service and the dependencies, and a later deployment keeps them',
    async () => {
      write('app:1')
      await ok('up --wait web')
      assert.deepEqual(await running(), ['shop_db.1 app:1', 'shop_web.1 app:1'])
      const { stdout: plan } = await run('deploy --dry-run')
      assert.match(plan, /^= +service +shop_web\n= +service +shop_db\n\+ +service +shop_mail$/m)
      await ok('deploy')
      assert.match((await run('up -d wbe')).stderr, /has no service wbe. It has web, db, mail/)
      assert.match((await run('deploy wbe')).stderr, /has no service wbe. To deploy it as a second stack/)
    },
  )

  await t.test(
    'a name activates its profile, and the others keep their release and their files',
    async () => {
      write('app:2')
      assert.doesNotMatch(await ok('deploy tool'), /config|shop_(web|db|mail)/)
      assert.deepEqual(await running(), [
        'shop_db.1 app:1',
        'shop_mail.1 app:1',
        'shop_tool.1 app:2',
        'shop_web.1 app:1',
      ])
    },
  )

  await t.test('--no-deps neither starts a dependency nor waits for it', async () => {
    await ok('stop db mail tool')
    await ok('up --wait --wait-timeout 30 --no-deps web')
    assert.deepEqual(await running(), ['shop_web.1 app:2'])
  })

  await t.test('--remove-orphans removes only the services that the file lacks', async () => {
    write('app:2', { mail: undefined })
    await ok('deploy --remove-orphans --no-deps web')
    assert.match(await ok('ps'), /shop_db.*\n.*shop_tool.*\n.*shop_web/)
    assert.doesNotMatch(await ok('ps'), /mail/)
  })

  await t.test('--force-recreate replaces only the named service, and only once', async () => {
    await ok('deploy')
    const plan = await ok('deploy --force-recreate web')
    assert.deepEqual(plan.match(/(?<=^~ +service +)\w+/gm), ['shop_web'])
    await ok('deploy --dry-run')
    assert.match((await run('up --always-recreate-deps --dry-run web')).stdout, /^~ +service +shop_db /m)
  })

  await t.test('--scale overrides the file', async () => {
    await ok('up --wait --scale web=2')
    assert.deepEqual(await running(), ['shop_db.1 app:2', 'shop_web.1 app:2', 'shop_web.2 app:2'])
    assert.match((await run('up -d --scale wbe=2')).stderr, /has no service wbe/)
  })

  const skip = findProgram('script') === undefined && 'needs script'
  await t.test('on a terminal, --scale asks before replicas share files', { skip }, async () => {
    const command = `${process.execPath} ${skepPath} -f ${file} up -H ${skepd.host} -d --scale db=2`
    const { stdout } = spawnSync('script', ['-qec', command, '/dev/null'], { input: 'n\n', encoding: 'utf8' })
    assert.match(stdout, /will share the files in \/data[^]*Scale anyway\?[^]*cancelled/)
    assert.equal((await specOf('shop_db')).Mode?.Replicated?.Replicas, 1)
  })

  await t.test('after a pull, only the pulled service leaves the image that wrote its data', async () => {
    // The simulated registry has another digest for the tag, so the tag has moved since this deployment.
    const old = `sha256:${'0'.repeat(64)}`
    const isOld = async (name: string) =>
      (await specOf(name)).TaskTemplate?.ContainerSpec?.Image?.endsWith(old)
    write(`app:latest@${old}`)
    for (const stack of ['shop', 'staging']) await ok(`-p ${stack} deploy db`)
    write('app:latest')
    await ok('-p staging pull')
    for (const stack of ['shop', 'staging']) await ok(`-p ${stack} up --wait db`)
    assert.deepEqual([await isOld('shop_db'), await isOld('staging_db')], [true, false])
    await ok('up --wait --pull always db')
    assert.equal(await isOld('shop_db'), false)
  })

  await t.test('-p needs no file, a missing file is an error, and a remedy repeats the flags', async () => {
    assert.match((await skep({ skepd }, ['-p', 'staging', 'ps'])).stdout, /^NAME.*\nstaging_db.1 .*\n$/)
    const { code, stderr } = await skep({ skepd }, ['-f', 'typo.yaml', 'ps'])
    assert.deepEqual([code, /cannot find .*typo.yaml/.test(stderr)], [1, true])
    assert.match((await skep({ skepd }, ['-p', 'staging', 'unpause'])).stderr, /run 'skep -p staging start'/)
  })

  await t.test('ls lists stopped stacks only with --all', async () => {
    await ok('-p staging stop')
    assert.equal(await ok('ls -q'), 'shop\n')
    assert.match(await ok('ls --all'), /^staging +exited\(1\)$/m)
  })

  await t.test('up returns before the verdict, and says so', async () => {
    write('app:3', { mail: { image: 'app:3', deploy: { update_config: { monitor: '1h' } } } })
    assert.match(await ok('up -d mail'), /still watching this release.* status shop/)
  })

  await t.test('without --detach, up ends with its service, and runs it again each time', async () => {
    write('app:3', { setup: { image: 'app:3', command: 'true' } })
    for (const _round of [1, 2]) await ok('up setup')
    assert.equal((await ok('ps --all setup')).match(/^shop_setup/gm)?.length, 2)
  })

  await t.test('down --rmi all removes the pulled images', async () => {
    const status = async () => (await skepd.request('GET', '/images/app:3/json')).status
    await ok('pull setup')
    await ok('down --rmi local setup')
    assert.equal(await status(), 200)
    await ok('down --rmi all')
    assert.equal(await status(), 404)
  })

  await t.test('config prints a file that means the same', async () => {
    const environment = { A: '$$HOME ${B}', C: 'no' }
    write('app:1', { mail: { build: '.', environment, volumes: ['./x:/x'] } })
    writeFileSync(join(directory, 'b.env'), 'B=b')
    const text = await ok(`--env-file ${directory}/b.env config`)
    assert.match(text, /A: \$\$HOME b\n +C: "no"/)
    assert.doesNotMatch(text, /x-origin|x-directory|tool/)
    assert.equal(await ok('--profile tools config --services'), 'web\ndb\nmail\ntool\n')
    assert.equal(await ok('config --images mail'), 'shop-mail\n')
    writeFileSync(file, text)
    assert.equal(await ok('config'), text)
  })
})
