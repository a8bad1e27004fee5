import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { ImageLab, imageStores, localFlags } from '../../lib/labs/image-lab.js'
import { Laptop } from '../../lib/hosts/laptop.js'
import { needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'

const skip = needs('cli', 'engine', 'podman', 'nftables')
const large = 'head -c 8000000 /dev/urandom'

suite('images are copied between the classic store, the containerd store and Podman', { skip }, () => {
  const [classic, containerd, podman] = [1, 2, 3]
  const all = [classic, containerd, podman]
  let lab: ImageLab

  before(async () => {
    lab = await ImageLab.start([imageStores.classic, imageStores.containerd, imageStores.podman])
  })
  after(() => lab?.stop())

  /** The checksum of the random file in each node's builds. */
  const sums = new Map<number, string>()
  const received = () => Promise.all(all.map((node) => lab.receivedBytes(node)))
  const heldCount = async (...nodes: number[]) =>
    (await Promise.all(nodes.map((node) => lab.stored(node, 'index')))).flat().length

  test('an image of each engine runs on the two others, and a change sends only its layer', async () => {
    for (const builder of all) {
      const flags = builder === classic ? '' : '--label skep.built=true'
      for (const version of [`first-${builder}`, `second-${builder}`]) {
        await lab.build(builder, 'app', version, { large, flags })
        sums.set(builder, await lab.on(builder, 'run --rm --network host app cat /sum'))
        const before = await received()
        if (version === 'first-1')
          await lab.on(builder, `service create -d --name app --mode global ${localFlags} app`)
        else
          await lab.on(builder, 'service update -d --no-resolve-image --update-parallelism 0 --image app app')
        for (const node of all) await lab.runs(node, 'app', version)
        const megabytes = (await received()).map((bytes, at) => (bytes - (before[at] ?? 0)) / 1e6)
        // A node that holds the image and runs it gets it once, too.
        assert.ok(
          Math.max(...megabytes) < (version.startsWith('first') ? 12 : 2),
          `${version}: ${megabytes.join()} MB`,
        )
      }
    }
  })

  test("unused copies and builds are removed, and the user's images stay", async () => {
    // The user's builds and those of Skep lose their tags.
    for (const node of all) await lab.on(node, 'tag busybox app')
    await lab.on(classic, 'service rm app')
    for (const node of all) {
      const isInUse = (tag: string) => /^skep.invalid\/(image|copy):/.test(tag)
      await eventually(`node ${node} to clean up`, async () => !(await lab.tags(node)).some(isInUse))
      const names = (await lab.tags(node)).flatMap((tag) => (tag === '<none>' ? [] : tag.split(':')[0]))
      const unused = node === classic ? ['skep.invalid/unused', 'skep.invalid/unused'] : []
      assert.deepEqual(names, ['app', 'busybox', ...unused, 'whoami'])
      await eventually('the blobs to go', async () => (await lab.stored(node, 'blobs')).length === 0)
    }
  })

  test('the build cache of the legacy builder and of Podman outlives the builds', async () => {
    for (const node of [containerd, podman]) {
      await lab.build(node, 'again', 'again', { large })
      assert.equal(
        await lab.on(node, 'run --rm --network host again cat /sum'),
        sums.get(node),
        `node ${node}`,
      )
    }
  })

  test('after a prune on every node, a cron job runs, a service scales up from 0, and a rollback works', async () => {
    const laptop = new Laptop(lab.hosts.host(classic))
    laptop.write('Dockerfile', 'FROM busybox\nCOPY Dockerfile /\nCMD ["true"]\n')
    laptop.write(
      'compose.yaml',
      'services: { job: { build: ., deploy: { mode: replicated-job, labels: { skep.cron: "@yearly" } } } }',
    )
    const run = (line: string) =>
      laptop.ok(`export DOCKER_HOST=${lab.cluster.node(classic).skepd.host}; ${line}`)
    await run('skep deploy shop')
    await lab.build(containerd, 'web', 'old')
    await lab.on(containerd, `service create -d --name web --replicas 0 ${localFlags} web`)
    await lab.build(podman, 'web', 'new')
    await lab.on(podman, 'service update -d --no-resolve-image --image web web')
    await eventually('two storage nodes of each image', async () => (await heldCount(...all)) === 6)
    const pruneAll = () => Promise.all(all.map((node) => lab.prune(node)))
    await pruneAll()
    for (const node of all) assert.deepEqual(await lab.tags(node), [])
    assert.doesNotMatch(await run('skep status && skep run shop_job'), /warning/)
    await lab.on(classic, 'stack rm shop')

    await lab.on(classic, 'service rollback -d web')
    await lab.on(classic, 'service scale -d web=3')
    for (const node of all) await lab.runs(node, 'web', 'old')
    await run('skep rollback web --detach --to 2 && docker service scale -d web=3')
    for (const node of all) await lab.runs(node, 'web', 'new')
  })

  test('the copies are restored after the building node is lost', async () => {
    await eventually("the job's image to go", async () => (await heldCount(...all)) === 4)
    await lab.hosts.host(containerd).losePower()
    await eventually('new copies', async () => (await heldCount(classic, podman)) === 4)
  })
})

suite('a node with a small disk', { skip: skip || needs('registry') }, () => {
  const registryHost = '10.201.0.1:5000'
  let lab: ImageLab
  let laptop: Laptop

  before(async () => {
    const host = { ...imageStores.classic, args: ['--insecure-registry', registryHost] }
    lab = await ImageLab.start([host, { ...host, diskMb: 100 }], 'worker')
    laptop = new Laptop(lab.hosts.host(1))
  })
  after(() => lab?.stop())

  const atManager = (line: string) => `export DOCKER_HOST=${lab.cluster.node(1).skepd.host}; ${line}`
  const status = () => laptop.run(atManager('skep status'))

  test('gets no copy and no bytes, and the status warns', async () => {
    await lab.build(1, 'app', '1', { large: 'head -c 100000000 /dev/urandom' })
    await lab.on(1, `service create -d --name app --replicas 0 ${localFlags} app`)
    const warning =
      /^warning: the image app:latest of app has only one copy, on node-1; next: node-2 \(.* has room for /m
    await eventually('the warning', async () => warning.test((await status()).stdout))
    assert.equal((await status()).code, 0)
    assert.ok((await lab.receivedBytes(2)) < 2e6)
  })

  test('rejects a task whose layers fit only while they are compressed, and the other node runs its own', async () => {
    await lab.build(1, 'zeros', '1', { large: 'head -c 100000000 /dev/zero' })
    await lab.on(1, `service create -d --name zeros --mode global ${localFlags} zeros`)
    await lab.runs(1, 'zeros', '1')
    await eventually('the rejection', async () =>
      /node-2 .*Rejected.* has room for /.test(await lab.on(1, 'service ps --no-trunc zeros')),
    )
  })

  test('over a slow link, a deployment shows the bytes of copies and pulls', async (t) => {
    await lab.on(1, 'service rm app zeros')
    const host = lab.hosts.host(1)
    const registry = await Registry.start({ inNetwork: host.wrap }, undefined, registryHost)
    t.after(() => registry.stop())
    await lab.build(1, `${registryHost}/app`, '1', { large })
    await lab.on(1, `push ${registryHost}/app`)
    host.run('tc qdisc add dev eth0 root tbf rate 10mbit burst 32k latency 100ms')
    t.after(() => host.run('tc qdisc del dev eth0 root'))
    laptop.write('Dockerfile', `FROM busybox\nRUN ${large} > /built\nCMD ["sleep", "9999"]\n`)
    const rest = 'stop_signal: SIGKILL, deploy: { placement: { constraints: [node.role==worker] } }'
    laptop.write(
      'compose.yaml',
      `services: { a: { build: ., ${rest} }, b: { image: "${registryHost}/app", ${rest} } }`,
    )
    const output = await laptop.ok(atManager('skep deploy shop && docker stack rm shop'))
    assert.match(output, /^shop_a .* waits for its image to reach node-2 \([\d.]+ \w+ of [\d.]+ MiB\)$/m)
    assert.match(
      output,
      /^shop_b .* is preparing on node-2 \(pulling the image: [\d.]+ \w+ of [\d.]+ MiB\)$/m,
    )
    t.diagnostic(output)
  })
})
