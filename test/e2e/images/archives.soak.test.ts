import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { unpackDebian } from '../../lib/images/debian-packages.js'
import { eventually } from '../../lib/eventually.js'
import { ImageLab, imageStores, localFlags } from '../../lib/labs/image-lab.js'
import { Laptop } from '../../lib/hosts/laptop.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'

const skip = needs('cli', 'engine', 'podman', 'nftables')
const large = 'head -c 8000000 /dev/urandom'

suite('engines that cannot reach skepd, as in Docker Desktop', { skip }, () => {
  const [classic, containerd, podman] = [1, 2, 3]
  const all = [classic, containerd, podman]
  let lab: ImageLab

  before(async () => {
    lab = await ImageLab.start([imageStores.classic, imageStores.containerd, imageStores.podman])
  })
  after(() => lab?.stop())

  const cutOff = (node: number) =>
    lab.hosts.host(node).run('iptables -I OUTPUT -d 127.0.0.1 -p tcp --syn --dport 32768:60999 -j REJECT')
  const update = (node: number) =>
    lab.on(node, 'service update -d --no-resolve-image --update-parallelism 0 --image app app')

  /** Builds with BuildKit on the containerd store. Its attestation makes the image an index. */
  async function buildIndex(version: string): Promise<void> {
    const buildx = unpackDebian('buildx', { suite: 'sid', packages: ['iptables'], alone: ['docker-buildx'] })
    const host = lab.hosts.host(containerd)
    const laptop = new Laptop(host)
    laptop.write(
      'Dockerfile',
      `FROM busybox\nRUN echo ${version} | tee /large > /version && md5sum /large > /sum\nCMD ["sleep", "9999"]\n`,
    )
    await laptop.ok(
      `mkdir -p $DOCKER_CONFIG && ln -sf ${buildx}/usr/libexec/docker/cli-plugins $DOCKER_CONFIG/`,
    )
    await laptop.ok(
      `DOCKER_HOST=unix://${host.socketPath} docker buildx build --network host --provenance=true -t app .`,
    )
    assert.match(await host.docker.ok('image inspect --format {{.Descriptor.MediaType}} app'), /image\.index/)
  }

  test('control: an index of BuildKit travels through the registry', async () => {
    await buildIndex('pushed')
    await lab.on(containerd, `service create -d --name app --mode global --network host ${localFlags} app`)
    for (const node of all) await lab.runs(node, 'app', 'pushed')
    for (const { skepd } of lab.cluster.nodes) assert.doesNotMatch(skepd.log(), /using an archive/)
  })

  test('an engine that reaches skepd pulls what another has saved', async () => {
    cutOff(containerd)
    await buildIndex('saved')
    await update(containerd)
    for (const node of all) await lab.runs(node, 'app', 'saved')
  })

  test('each engine loads the images of the others, and the status is clean', async () => {
    for (const node of [classic, podman]) cutOff(node)
    for (const builder of all) {
      await lab.build(builder, 'app', `from-${builder}`, { large })
      await update(builder)
      for (const node of all) await lab.runs(node, 'app', `from-${builder}`)
    }
    for (const { skepd } of lab.cluster.nodes) assert.match(skepd.log(), /using an archive/)
    await eventually('a clean status', async () => {
      const { code, stdout } = await skep(lab.cluster.node(classic), ['status'])
      return code === 0 && !stdout.includes('warning')
    })
  })

  test('skep prune frees the older builds, and a rollback still works', async (t) => {
    const node = lab.cluster.node(classic)
    const held = async () => (await Promise.all(all.map((one) => lab.stored(one, 'index')))).flat().length
    // A build stays for a short time after its last copy.
    const listed = await eventually('the older builds to be listed', async () => {
      const { stdout } = await skep(node, ['prune', '--dry-run'])
      return (stdout.match(/ stored build sha256:\w{12}$/gm) ?? []).length === 6 && stdout
    })
    t.diagnostic(listed)
    assert.equal(await held(), 10)
    assert.equal((await skep(node, ['prune'])).code, 0)
    assert.equal(await held(), 4)
    for (const one of all) await lab.prune(one)
    await lab.on(classic, 'service rollback -d app')
    for (const one of all) await lab.runs(one, 'app', `from-${containerd}`)
  })
})
