// A failed deployment keeps users' decisions, and their commands still work. Runs on real hosts.
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test, type TestContext } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

suite('a failed deployment', { skip: needs('cli', 'engine', 'nftables') }, () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker' }])
  })
  after(() => cluster?.stop())

  function openProject(t: TestContext, name: string) {
    const dir = join(cluster.hosts.host(1).dir, name)
    const file = join(dir, 'compose.yaml')
    mkdirSync(dir)
    return {
      write: (release: number, model: object) => {
        writeFileSync(join(dir, 'Dockerfile'), `FROM whoami\nENV RELEASE=${release}\n`)
        writeFileSync(file, JSON.stringify({ name, ...model }))
      },
      /** Runs `skep`, checks its exit code, and returns its output. */
      run: async (command: string, expectedCode = 0) => {
        const { code, stdout, stderr } = await skep(cluster.node(1), ['--file', file, ...command.split(' ')])
        t.diagnostic(`skep ${command}\n${stdout}${stderr}`)
        assert.equal(code, expectedCode, stdout + stderr)
        return stdout + stderr
      },
    }
  }
  const answers = async (port: number) =>
    (await cluster.hosts.outside.ask(cluster.hosts.host(1).address, port, 'tcp', 500)) !== undefined

  test('leaves a stopped site closed to strangers, and so does a rollback', async (t) => {
    const { write, run } = openProject(t, 'shop')
    const cache = { image: 'whoami', stop_signal: 'SIGKILL' }
    const web = { ...cache, ports: ['8000:80'], restart: 'always' }
    write(1, { services: { cache, web } })
    await run('deploy')
    assert.equal(await answers(8000), true)
    await run('stop')

    const done = new AbortController()
    const stranger = (async () => {
      while (!done.signal.aborted) if (await answers(8000)) return 'answered'
      return 'refused'
    })()
    t.after(() => done.abort())
    write(2, { services: { cache, web: { ...web, command: ['sh', '-c', 'exit 3'] } } })
    assert.match(await run('deploy', 2), /Stopped: shop_cache, shop_web\n +shop_web stays stopped/)
    assert.match(await run('rollback shop'), /shop_web +stays stopped/)
    await run('status')
    done.abort()
    assert.equal(await stranger, 'refused')

    await run('start')
    assert.equal(await answers(8000), true)
  })

  test("does not keep a volume from moving with the previous release's built image", async (t) => {
    const { write, run } = openProject(t, 'app')
    const model = (migration: string) => ({
      services: {
        migrate: { build: '.', command: ['sh', '-c', migration] },
        web: {
          build: '.',
          stop_signal: 'SIGKILL',
          volumes: ['files:/files'],
          depends_on: { migrate: { condition: 'service_completed_successfully' } },
        },
      },
      volumes: { files: {} },
    })
    const [first, second] = [cluster.node(1).docker, cluster.node(2).docker]
    await first.ok('node update --availability pause node-2')
    write(1, model('exit 0'))
    await run('deploy')
    await run('exec -T web touch /files/kept')
    write(2, model('exit 1'))
    await run('deploy', 2)
    await first.ok('node update --availability active node-2')

    await run('volume move app_files node-2')
    await eventually('the task', async () => (await second.ok('ps')).includes('app_web'))
    assert.match(await run('exec -T web env'), /^RELEASE=1$/m)
    assert.match(await run('exec -T web ls /files'), /^kept$/m)
  })
})
