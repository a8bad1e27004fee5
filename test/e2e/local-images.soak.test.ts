import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { promisify } from 'node:util'
import { TestCluster } from '../lib/cluster.js'
import { eventually } from '../lib/eventually.js'
import { Hosts } from '../lib/hosts.js'
import { growthMb } from '../lib/memory.js'
import { needs } from '../lib/needs.js'

const skip = needs('cli', 'engine', 'current-docker', 'podman', 'nftables')
const local = '--no-resolve-image -l skep.image=local --stop-signal KILL --restart-delay 1s'
const containerdStore = ['--feature', 'containerd-snapshotter=true']

/** Three managers on real engines. */
class Lab {
  readonly hosts: Hosts
  readonly cluster: TestCluster

  private constructor(hosts: Hosts, cluster: TestCluster) {
    this.hosts = hosts
    this.cluster = cluster
  }

  static async start(options: Parameters<typeof Hosts.create>[0]): Promise<Lab> {
    const hosts = await Hosts.create(options)
    try {
      await hosts.startEngines()
      const engines = hosts.all.map(({ socketPath }) => `unix://${socketPath}`)
      const cluster = await TestCluster.start(3, [], { sites: hosts.all, engines })
      await cluster.init(1)
      for (const number of [2, 3]) await cluster.join(number, 'manager')
      return new Lab(hosts, cluster)
    } catch (error) {
      await hosts.stop()
      throw error
    }
  }

  async on(node: number, line: string): Promise<string> {
    return (await this.cluster.node(node).docker.ok(line)).trim()
  }

  /** Builds `tag` from busybox and a file `/version`, which the shell command `content` prints. */
  async build(node: number, tag: string, content: string, flags = ''): Promise<void> {
    const host = this.hosts.host(node)
    const folder = join(host.dir, 'context')
    mkdirSync(folder, { recursive: true })
    await shell(`${content} > ${folder}/version`)
    // The two copies are the same layer twice, which archives store once.
    const copies = content.includes('urandom') ? 1 : 2
    const dockerfile = `FROM busybox\n${'COPY version /version\n'.repeat(copies)}CMD ["sleep", "9999"]\n`
    writeFileSync(join(folder, 'Dockerfile'), dockerfile)
    await shell(`DOCKER_BUILDKIT=0 docker -H unix://${host.socketPath} build -q ${flags} -t ${tag} ${folder}`)
  }

  /** Waits until the node runs one task of the service, with this content in `/version`. */
  async runs(node: number, service: string, version: string): Promise<void> {
    await eventually(`node ${node} to run ${version}`, async () => {
      const id = await this.on(node, `ps -q --filter label=com.docker.swarm.service.name=${service}`)
      return /^\w+$/.test(id) && (await this.on(node, `exec ${id} cat /version`)) === version
    })
  }

  async tags(node: number): Promise<readonly string[]> {
    const images = (await this.hosts.host(node).request('GET', '/images/json')).json()
    const tags = (images as { RepoTags: string[] | null }[]).flatMap(({ RepoTags }) => RepoTags ?? ['<none>'])
    return tags.map((tag) => tag.replace(/^(docker.io\/library|localhost)\//, '')).sort()
  }

  async stop(): Promise<void> {
    await this.cluster.stop()
    await this.hosts.stop()
  }
}

function shell(line: string): Promise<unknown> {
  return promisify(execFile)('bash', ['-o', 'pipefail', '-c', line])
}

suite('images travel between the classic store, the containerd store and Podman', { skip }, () => {
  const [classic, containerd, podman] = [1, 2, 3]
  const all = [classic, containerd, podman]
  let lab: Lab

  before(async () => {
    lab = await Lab.start([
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
        await lab.on(builder, `service create -d --name app --mode global ${local} app`)
      else
        await lab.on(builder, 'service update -d --no-resolve-image --update-parallelism 0 --image app app')
      for (const node of all) await lab.runs(node, 'app', version)
    }
  })

  test("unused copies and builds go, and the user's images stay", async () => {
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

  test('a rollback works after the building node is lost, and the copies are restored', async () => {
    const copiesOn = async (node: number) =>
      (await lab.tags(node)).filter((tag) => tag.includes('/image:')).length
    await lab.build(containerd, 'web', 'echo old')
    await lab.on(containerd, `service create -d --name web --constraint node.hostname==node-2 ${local} web`)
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

suite('the speed of image copies', { skip }, () => {
  let lab: Lab

  before(async () => {
    lab = await Lab.start([1, 2, 3].map(() => ({ engine: 'docker-current' })))
  })
  after(() => lab?.stop())

  const targets = [2, 3]
  const docker = (node: number) => `docker -H unix://${lab.hosts.host(node).socketPath}`

  async function timed(work: () => Promise<unknown>): Promise<number> {
    await shell(`sync -f ${lab.hosts.host(1).dir}`)
    const startMs = performance.now()
    await work()
    return Math.round(performance.now() - startMs)
  }

  async function timeSaveAndLoad(): Promise<number> {
    const tookMs = await timed(() =>
      Promise.all(targets.map((node) => shell(`${docker(1)} save large | ${docker(node)} load -q`))),
    )
    await Promise.all(targets.map((node) => shell(`${docker(node)} rmi large`)))
    return tookMs
  }

  test('500 MB reach two nodes in 1.5 times the time of save and load, with little memory and no election', async (t) => {
    const { nodes } = lab.cluster
    const logged = (text: string) => nodes.flatMap(({ skepd }) => skepd.log().split(text).slice(1)).length
    await lab.build(1, 'large', 'head -c 500M /dev/urandom')
    const leaderships = logged('this manager leads the swarm')
    // Before and after, because the load of the machine changes.
    const beforeMs = await timeSaveAndLoad()
    let skepMs = 0
    const growth = await growthMb(
      nodes.map(({ skepd }) => skepd.pid),
      async () => {
        skepMs = await timed(async () => {
          await lab.on(1, `service create -d --name large --mode global ${local} large`)
          await eventually('both copies', () => logged('copied an image') === 2)
        })
      },
    )
    const elections = logged('this manager leads the swarm') - leaderships
    await lab.on(1, 'service rm large')
    await lab.build(1, 'large', 'head -c 500M /dev/urandom')
    const afterMs = await timeSaveAndLoad()
    const ratio = skepMs / ((beforeMs + afterMs) / 2)
    const result = `Skep ${skepMs} ms, save | load ${beforeMs} and ${afterMs} ms, ratio ${ratio.toFixed(2)}; extra MB in source and targets: ${growth.join(', ')}; elections: ${elections}`
    t.diagnostic(result)
    assert.equal(leaderships, 1)
    assert.ok(ratio <= 1.5 && Math.max(...growth) < 100 && elections === 0, result)
  })
})
