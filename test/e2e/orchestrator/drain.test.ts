import assert from 'node:assert/strict'
import { test } from 'node:test'
import { spawnSync } from 'node:child_process'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

const addresses = ['10.202.0.1', '10.202.0.2']
const ports = [8081, 8082]

/** Connects the network namespaces of two engines. */
function connect(engines: readonly Dockerd[]): void {
  const [first, second] = engines.map(({ initPid }) => initPid)
  run('ip', [
    'link',
    'add',
    'cable0',
    'netns',
    `${first}`,
    'type',
    'veth',
    'peer',
    'cable0',
    'netns',
    `${second}`,
  ])
  for (const [at, engine] of engines.entries()) {
    run(...engine.inNetwork('ip', 'addr', 'add', `${addresses[at]}/24`, 'dev', 'cable0'))
    run(...engine.inNetwork('ip', 'link', 'set', 'cable0', 'up'))
  }
}

function run(command: string, args: readonly string[]): void {
  const { status, stderr } = spawnSync(command, args, { encoding: 'utf8' })
  assert.equal(status, 0, `${command} ${args.join(' ')}: ${stderr}`)
}

/**
 * A client that requests the service repeatedly until its stdin closes. Like a load balancer, it tries each address
 * where a replica may run. At the end, it prints how many requests all addresses refused, and the total.
 */
const client = `
const { connect } = require('node:net')
const places = JSON.parse(process.argv[1])
const ask = ([host, port]) => new Promise((resolve) => {
  const socket = connect({ host, port })
  let text = ''
  socket.setEncoding('utf8').on('data', (piece) => (text += piece))
  socket.on('error', () => resolve(false))
  socket.on('close', () => resolve(text.startsWith('HTTP/1.')))
  socket.write('GET / HTTP/1.0\\r\\n\\r\\n')
})
let over = false
process.stdin.on('end', () => (over = true)).resume()
async function main() {
  let served = 0
  let refused = 0
  while (!over) {
    let responded = false
    for (const place of places) if (!responded) responded = await ask(place)
    if (responded) served++
    else refused++
    if (served === 1) console.error('serving')
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
  console.log(JSON.stringify({ served, refused }))
}
void main()
`

test(
  'a drained node loses no request of a service with two replicas',
  { skip: needs('cli', 'engine') },
  async (t) => {
    const engines = await Promise.all([Dockerd.start(), Dockerd.start()])
    t.after(() => Promise.all(engines.map((engine) => engine.stop())))
    connect(engines)
    const nodes = await Promise.all(
      engines.map(async (engine, at) => {
        await engine.importBusybox()
        const wrap = (command: string, ...args: string[]) => engine.inside(command, ...args)
        return Skepd.start({ engine: engine.host, wrap, args: ['--hostname', `node-${at + 1}`] })
      }),
    )
    t.after(() => Promise.all(nodes.map((skepd) => skepd.stop())))
    const [manager, worker] = nodes.map(({ host }) => new DockerCli(host))
    const [engine] = engines
    assert.ok(manager && worker && engine)
    t.after(() => {
      manager.dispose()
      worker.dispose()
    })
    await manager.ok(`swarm init --advertise-addr ${addresses[0]}`)
    const token = (await manager.ok('swarm join-token -q worker')).trim()
    await worker.ok(`swarm join --advertise-addr ${addresses[1]} --token ${token} ${addresses[0]}:2377`)
    await eventually(
      'both nodes to be ready',
      async () => (await manager.ok('node ls')).match(/Ready/g)?.length === 2,
    )

    // Put both replicas on the first node.
    await manager.ok('node update --availability pause node-2')
    const flags =
      'service create --name web --replicas 2 --network host --no-resolve-image --stop-signal SIGKILL ' +
      '--update-order start-first --update-monitor 100ms --env PORT=808{{.Task.Slot}} ' +
      '--health-interval 300ms --health-start-period 30s'
    const created = await manager.run([
      ...flags.split(' '),
      '--health-cmd=wget -q -O /dev/null 127.0.0.1:$PORT/passwd',
      'busybox:latest',
      'sh',
      '-c',
      'exec httpd -f -p $PORT -h /etc',
    ])
    assert.equal(created.code, 0, `${created.stdout}${created.stderr}`)
    await manager.ok('node update --availability active node-2')

    const places = addresses.flatMap((address) => ports.map((port) => [address, port]))
    const [command, args] = engine.inNetwork(process.execPath, '-e', client, JSON.stringify(places))
    const asking = new DaemonProcess('client', command, args, process.env, 'pipe')
    t.after(() => asking.signal('SIGKILL'))
    await eventually('the client to be served', () => asking.log().includes('serving'))
    await manager.ok('node update --availability drain node-1')
    await eventually('both replicas to run on the other node, and none on the first', async () => {
      const where = async (node: string) =>
        (await manager.ok(`node ps ${node} --filter desired-state=running --format {{.CurrentState}}`)).match(
          /Running/g,
        )?.length ?? 0
      return (await where('node-1')) === 0 && (await where('node-2')) === 2
    })
    asking.child.stdin?.end()
    assert.equal(await asking.exit(), 0, asking.log())
    const { served, refused } = JSON.parse(asking.log().split('\n').at(-2) ?? '') as Record<string, number>
    assert.equal(refused, 0, `${served} requests were served`)
    assert.ok((served ?? 0) > 20)
    const states = await manager.ok(
      'service ps web --format {{.Node}}_{{.DesiredState}} --filter desired-state=shutdown',
    )
    assert.deepEqual(states.trim().split('\n'), ['node-1_Shutdown', 'node-1_Shutdown'])

    const containersOf = async (docker: DockerCli, name: string) =>
      (await docker.ok(`ps -q -f name=^${name}`)).split('\n').filter(Boolean)
    const createDb = async () => {
      await manager.ok(
        'service create -d --name db --no-resolve-image --stop-signal KILL --mount src=wal,dst=/z --mount src=base,dst=/a busybox:latest sleep 1000',
      )
      return eventually('the database', async () => (await containersOf(worker, 'db'))[0] ?? false)
    }

    await t.test('a new label keeps a task, although the CLI sorts its mounts', async () => {
      const container = await createDb()
      await manager.ok('service update -q --update-monitor 100ms --label-add a=b db')
      assert.deepEqual(await containersOf(worker, 'db'), [container])
    })

    await t.test('a service starts empty after it was removed and its volumes were pruned', async () => {
      await worker.ok(`exec ${(await containersOf(worker, 'db')).join()} touch /a/old`)
      await manager.ok('service rm db')
      await eventually('no container', async () => (await worker.ok('ps -aq -f name=^db')) === '')
      await worker.ok('volume prune -af')
      await worker.ok('volume create wal')
      assert.equal(await worker.ok(`exec ${await createDb()} ls /a`), '')
    })

    await t.test('tasks move at once if Docker stops before skepd', async () => {
      await manager.ok('node update --availability active node-1')
      await engines[1].kill('dockerd', 'SIGTERM')
      await nodes[1]?.terminate()
      assert.equal(await manager.ok('node inspect -f {{.Status.State}} node-2'), 'down\n')
      await eventually('both replicas', async () => (await containersOf(manager, 'web')).length === 2)
    })
  },
)
