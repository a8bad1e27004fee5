import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { eventually } from '../lib/eventually.js'
import { ImageLab, localFlags } from '../lib/image-lab.js'
import { Laptop } from '../lib/laptop.js'
import { needs } from '../lib/needs.js'

const skip = needs('cli', 'engine', 'current-docker', 'podman', 'nftables')
const containerdStore = ['--feature', 'containerd-snapshotter=true']

suite('images are copied between the classic store, the containerd store and Podman', { skip }, () => {
  const [classic, containerd, podman] = [1, 2, 3]
  const all = [classic, containerd, podman]
  let lab: ImageLab

  before(async () => {
    lab = await ImageLab.start([
      { engine: 'docker' },
      { engine: 'docker-current', args: containerdStore },
      { engine: 'podman' },
    ])
  })
  after(() => lab?.stop())

  test('an image of each engine runs on the two others', async () => {
    for (const builder of all) {
      const version = `from-${builder}`
      await lab.build(builder, 'app', `echo ${version}`, builder === classic ? '' : '--label skep.built=true')
      if (builder === classic)
        await lab.on(builder, `service create -d --name app --mode global ${localFlags} app`)
      else
        await lab.on(builder, 'service update -d --no-resolve-image --update-parallelism 0 --image app app')
      for (const node of all) await lab.runs(node, 'app', version)
    }
  })

  test("unused copies and builds are removed, and the user's images stay", async () => {
    // The user's build and a build of Skep both lose their tags.
    for (const node of all) await lab.on(node, 'tag busybox app')
    await lab.on(classic, 'service rm app')
    for (const node of all) {
      const isInUse = (tag: string) => /^skep.invalid\/(image|copy):/.test(tag)
      await eventually(`node ${node} to clean up`, async () => !(await lab.tags(node)).some(isInUse))
      const names = (await lab.tags(node)).map((tag) => tag.split(':')[0])
      const unused = node === classic ? ['skep.invalid/unused'] : []
      assert.deepEqual(names, ['app', 'busybox', ...unused, 'whoami'])
    }
  })

  test('a prune on every node makes the status fail, until its advice is followed', async () => {
    const laptop = new Laptop(lab.hosts.host(classic))
    laptop.write('Dockerfile', 'FROM busybox\nCOPY Dockerfile /\nLABEL pruned=yes\nCMD ["true"]\n')
    laptop.write(
      'compose.yaml',
      'services: { job: { build: ., deploy: { mode: replicated-job, labels: { skep.cron: "@yearly" } } } }',
    )
    const run = (line: string) =>
      laptop.run(`export DOCKER_HOST=${lab.cluster.node(classic).skepd.host}; ${line}`)
    assert.equal((await run('skep deploy shop')).code, 0)
    const command = await eventually('the image to be missed', async () => {
      for (const node of [classic, containerd]) await lab.on(node, 'system prune -af --filter label=pruned')
      // Podman refuses the prune of the Docker CLI.
      const [id] = (await lab.on(podman, 'images -q --filter label=pruned')).split('\n')
      if (id) await lab.on(podman, `rmi -f ${id}`)
      const { code, stdout } = await run('skep status')
      return code === 1 && /which no node has any longer\n.*\n +(.*)/.exec(stdout)?.[1]
    })
    const { code, stdout, stderr } = await run(`${command} && skep status && skep run shop_job`)
    assert.equal(code, 0, stdout + stderr)
    await lab.on(classic, 'stack rm shop')
  })

  test('a rollback works after the building node is lost, and the copies are restored', async () => {
    const copiesOn = async (node: number) =>
      (await lab.tags(node)).filter((tag) => tag.includes('/image:')).length
    await lab.build(containerd, 'web', 'echo old')
    await lab.on(
      containerd,
      `service create -d --name web --constraint node.hostname==node-2 ${localFlags} web`,
    )
    await lab.runs(containerd, 'web', 'old')
    await lab.build(containerd, 'web', 'echo new')
    await lab.on(
      containerd,
      'service update -d --no-resolve-image --constraint-rm node.hostname==node-2 --constraint-add node.hostname!=node-1 --constraint-add node.hostname!=node-3 --image web web',
    )
    await lab.runs(containerd, 'web', 'new')
    await eventually(
      'the spare copies',
      async () => (await copiesOn(classic)) + (await copiesOn(podman)) === 2,
    )
    await lab.hosts.host(containerd).reboot()
    await eventually('new copies', async () => (await copiesOn(classic)) + (await copiesOn(podman)) === 4)
    await lab.on(classic, 'service rollback -d web')
    await lab.on(
      classic,
      'service update -d --constraint-rm node.hostname==node-2 --constraint-add node.hostname==node-3 web',
    )
    await lab.runs(podman, 'web', 'old')
  })
})
