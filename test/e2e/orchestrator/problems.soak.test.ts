import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { Problem } from '../../../src/manager/problems/problem.js'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { startWebhook } from '../../lib/servers/webhook.js'

const [leader, follower, worker] = [1, 2, 3]

/** Each test causes a problem, and runs the commands that the status recommends. */
suite('the remedies of skep status work', { skip: needs('cli') }, () => {
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start(3)
    await cluster.init(leader)
    await Promise.all([cluster.join(follower, 'manager'), cluster.join(worker, 'worker')])
  })
  after(() => cluster?.stop())

  const run = (line: string) => {
    const [program, ...args] = line.split(' ')
    return program === 'skep' ? skep(cluster.node(follower), args) : cluster.node(follower).docker.run(args)
  }
  const ok = async (line: string) => {
    const { code, stdout, stderr } = await run(line)
    assert.equal(code, 0, `${line}\n${stdout}${stderr}`)
    return stdout
  }
  const create = (name: string, flags: string) =>
    ok(`docker service create -d --no-resolve-image --name ${name} ${flags} app`)
  const problemsOf = async (name: string) =>
    ((await cluster.node(leader).skepd.request('GET', `/skep/v1/status?name=${name}`)).json() as SwarmState)
      .problems
  const finds = (name: string, text: RegExp) =>
    eventually(`the problem ${text}`, async () => (await problemsOf(name)).find((one) => text.test(one.text)))
  const isFine = (name: string) =>
    eventually(`${name} to have no problem`, async () => (assert.deepEqual(await problemsOf(name), []), true))
  const follow = ({ remedies }: Problem, at = 0) =>
    ok(remedies[at]?.command?.join(' ') ?? assert.fail(JSON.stringify(remedies)))
  const containersOn = async (node: number, service: string) =>
    (await cluster.node(node).docker.ok(`ps -q --filter name=${service}[.]`)).split('\n').filter(Boolean)
  const runsOn = (node: number, service: string) =>
    eventually(
      `${service} to run on node ${node}`,
      async () => (await containersOn(node, service)).length === 1,
    )

  /** Creates a service with a volume of its name on the worker, and then lets it run anywhere. */
  async function createWithData(name: string, flags: string): Promise<void> {
    await create(name, `--constraint node.role==worker --mount src=${name},dst=/d ${flags}`)
    await isFine(name)
    await ok(`docker service update -d --constraint-rm node.role==worker ${name}`)
  }

  test('a replica returns to the data that an update has dropped', async () => {
    await createWithData('db', '--restart-delay 0s --update-monitor 1ms')
    await ok('docker service update -q --mount-add src={{.Service.Name}}-{{.Task.Slot}},dst=/d db')
    const dropped = await finds('db', /^db no longer mounts volume db at \/d, and its data is on node-3$/)
    assert.equal((await run('skep status')).code, 1)
    await follow(dropped)
    await runsOn(worker, 'db')
    await follow(await finds('db', /^db no longer mounts volume db-1/), 1)
    await isFine('db')
  })

  test('one label frees a service that waits for its node', async () => {
    await createWithData('cache', '--restart-delay 0s')
    await ok('docker node update --availability drain node-3')
    const waiting = await finds('cache', /volume cache is on node-3, which is drained/)
    await follow(waiting, waiting.remedies.length - 1)
    await isFine('cache')
    await ok('docker service rm cache')
    await ok('docker node update --availability active node-3')
  })

  test('a stopped server starts again', async () => {
    await create('web', '--restart-condition none --publish 8089:80 --constraint node.role==worker')
    await isFine('web')
    await cluster.node(worker).docker.ok(`stop ${(await containersOn(worker, 'web')).join()}`)
    const stopped = await finds('web', /^service web has exited/)
    await follow(stopped, 1)
    await follow(stopped)
    await isFine('web')
  })

  test('a paused update is explained and undone', async () => {
    await ok('docker service update -d --container-label-add skep.sim.start=fail web')
    const paused = await finds('web', /^service web is paused/)
    // The order depends on whether the old release runs again by now.
    const indexOf = (word: string) => paused.remedies.findIndex(({ command }) => command?.includes(word))
    assert.match(await follow(paused, indexOf('history')), /skep.sim.start/)
    await follow(paused, indexOf('rollback'))
    await isFine('web')
  })

  test('an acknowledgement on one manager counts on the other', async () => {
    await create('big', '--reserve-cpu 1000')
    const pending = await finds('big', /no suitable node/)
    assert.match((await run(pending.remedies[0]?.command?.join(' ') ?? '')).stdout, /insufficient resources/)
    const { code, stdout } = await run('skep status big')
    assert.equal(code, 1)
    await ok(/skep status --acknowledge \w+/.exec(stdout)?.[0] ?? '')
    assert.deepEqual(await problemsOf('big'), [])
    assert.match(await ok('skep status big'), /^1 acknowledged · /)
  })

  test('a deleted image is loaded again', async () => {
    await ok('docker pull app')
    await create('idle', '-l skep.image=local --replicas 0')
    await ok('docker service rm web db big')
    const missing = await eventually('the image to be gone', async () => {
      for (const { skepd } of cluster.nodes)
        rmSync(join(skepd.dataRoot, 'swarm/images'), { recursive: true, force: true })
      return (await problemsOf('idle'))[0]
    })
    assert.equal(missing.text, 'idle needs the image app:latest, which no node has any longer')
    await follow(missing)
    await isFine('idle')
  })

  test('a hung run is replaced', async () => {
    const everyMinute = '--mode replicated-job -l skep.cron=*/1\t*\t*\t*\t*'
    await create('job', everyMinute)
    // The schedule may have started a run already.
    await ok('skep run -d --replace job')
    const hung = await finds('job', /is still in progress/)
    await ok('docker service update -d --container-label-add skep.sim.exit=0@1ms job')
    await follow(hung)
    await isFine('job')
  })

  test('skep notify test tries the URL, and no response shows it', async (t) => {
    assert.match((await run('skep notify test')).stderr, /notifies nobody: run 'skep label skep.notify=URL'/)
    const { origin, posts, stop } = await startWebhook(t)
    assert.equal(await ok(`skep label skep.notify=${origin}/hooks/KEY`), `skep.notify=${origin}/(hidden)\n`)
    await ok('docker swarm update --task-history-limit 6')
    assert.equal(await ok('skep notify test'), `${origin} has accepted a test message.\n`)
    assert.equal(posts[0]?.path, '/hooks/KEY')
    assert.match(posts[0].body, /^\{"text":"Swarm \w{12}: This is a test\."/)
    await stop()
    const { code, stderr } = await run('skep notify test')
    assert.match(`${code} ${stderr}`, /^1 .*could not post to http:\S+: connect ECONNREFUSED/)
    const { skepd } = cluster.node(follower)
    const shown = ['/swarm', '/info', '/skep/v1/audit'].map(async (path) =>
      JSON.stringify((await skepd.request('GET', path)).json()),
    )
    assert.doesNotMatch([...(await Promise.all(shown)), stderr, skepd.log()].join(), /hooks/)
    await ok('skep label --rm skep.notify')
  })

  test('a failed move is repeated, a stuck one is cancelled, and a dead node is removed', async () => {
    await createWithData('files', '--constraint node.hostname!=node-1 --reserve-cpu 0.1')
    await create(
      'filler',
      `--constraint node.hostname==node-2 --reserve-cpu ${(await ok('docker info -f {{.NCPU}}')).trim()}`,
    )
    await isFine('filler')
    await ok('skep volume move -d files node-2')
    const failed = await finds('files', /^the move of volume files from node-3 to node-2 failed/)
    await ok('docker service rm filler')
    await eventually('the filler to stop', async () => (await containersOn(follower, 'filler')).length === 0)
    await follow(failed)
    await runsOn(follower, 'files')
    await isFine('files')

    await ok('docker service update -d --container-label-add skep.sim.stop=1h --stop-grace-period 1h files')
    await isFine('files')
    await ok('skep volume move -d --replace files node-3')
    await cluster.takeDown(worker)
    await follow(await finds('files', /is stuck/))
    assert.match(await ok('skep volume ls'), /^files +node-2 .*files/m)

    // The node also has the volume of the first test's service.
    const steps = []
    for (;;) {
      const dead = await finds('', /^node node-3 is down$/)
      steps.push(dead.remedies[1]?.command?.join(' '))
      if (dead.remedies[1]?.command?.[1] === 'host') break
      await follow(dead, 1)
    }
    assert.deepEqual(steps, ['skep volume forget db --node node-3', 'skep host rm node-3'])
    await ok('skep host rm node-3 --yes')
    assert.equal((await cluster.list()).length, 2)
  })
})
