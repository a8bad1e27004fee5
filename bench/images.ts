import { setTimeout } from 'node:timers/promises'
import { eventually } from '../test/lib/eventually.js'
import { request } from '../test/lib/clients/http-client.js'
import { ImageLab } from '../test/lib/labs/image-lab.js'
import { Laptop } from '../test/lib/hosts/laptop.js'
import { growthMb } from '../test/lib/hosts/memory.js'
import { Registry } from '../test/lib/servers/registry.js'
import { below, median, type Row } from './lib/table.js'

export const imageFlags = {
  'image-mb': { type: 'string', default: '500' },
  'containerd-store': { type: 'boolean', default: false },
} as const

const registryHost = '10.201.0.1:5000'
const firstDeployments = 3
const redeployments = 5
const workers = [2, 3]

interface Sample {
  readonly seconds: number
  /** The most that one worker has received on its link, with all other traffic. */
  readonly receivedMb: number
}

type Round = readonly [skep: Sample, registry: Sample]

/** One way to get a project's image to three nodes. */
class Contender {
  readonly #lab: ImageLab
  readonly #name: 'skep' | 'registry'
  readonly #laptop: Laptop
  #version = 0

  constructor(lab: ImageLab, name: 'skep' | 'registry') {
    this.#lab = lab
    this.#name = name
    const host = lab.hosts.host(1)
    this.#laptop = new Laptop(host, `${host.dir}/${name}`)
  }

  async createProject(megabytes: number): Promise<void> {
    const source = this.#name === 'skep' ? 'build: .' : `image: "${registryHost}/app"`
    const rest = 'stop_signal: SIGKILL, network_mode: host, deploy: { mode: global }'
    this.#laptop.write('compose.yaml', `services: { app: { ${source}, ${rest} } }`)
    // As with `npm ci`, a step makes the large layer, so the build context stays small.
    const large = `RUN head -c ${megabytes}000000 /dev/urandom > /${this.#name}`
    this.#laptop.write('Dockerfile', `FROM busybox\n${large}\nCOPY version /\nCMD ["sleep", "9999"]\n`)
    await this.#laptop.ok('touch version')
  }

  /** Changes one line, and measures from the start of the build until the new version runs on all nodes. */
  async deploy(): Promise<Sample> {
    const lab = this.#lab
    this.#laptop.write('version', String(++this.#version))
    await this.#laptop.ok('sync')
    const former = await this.#runningTasks()
    const before = await this.#received()
    const push = `docker build -q -t ${registryHost}/app . && docker push -q ${registryHost}/app &&`
    const startMs = performance.now()
    await this.#laptop.ok(
      `export DOCKER_HOST=${lab.cluster.node(1).skepd.host}; ${this.#name === 'skep' ? '' : push} skep deploy --detach ${this.#name}`,
    )
    while ((await this.#runningTasks()).filter((id) => !former.includes(id)).length < 3) await setTimeout(50)
    const seconds = (performance.now() - startMs) / 1000
    await eventually('the status to be clean', async () => {
      const status = await lab.cluster.node(1).skepd.request('GET', '/skep/v1/status')
      const { converged, warnings } = status.json() as { converged: boolean; warnings: readonly unknown[] }
      return converged && warnings.length === 0
    })
    const receivedMb =
      Math.max(...(await this.#received()).map((bytes, at) => bytes - (before[at] ?? 0))) / 1e6
    console.error(
      `  ${this.#name}, version ${this.#version}: ${seconds.toFixed(2)} s, ${receivedMb.toFixed(2)} MB`,
    )
    return { seconds, receivedMb }
  }

  async #runningTasks(): Promise<readonly string[]> {
    const reply = await request({ socketPath: this.#lab.cluster.node(1).skepd.socketPath }, 'GET', '/tasks')
    const tasks = reply.json() as readonly { ID: string; Status: { State: string } }[]
    return tasks.filter(({ Status }) => Status.State === 'running').map(({ ID }) => ID)
  }

  #received(): Promise<readonly number[]> {
    return Promise.all(workers.map((node) => this.#lab.receivedBytes(node)))
  }
}

/** Deploys a large image to three nodes with Skep's own copies, and through Debian's `docker-registry`. */
export async function measureImages(
  flags: { readonly 'image-mb': string; readonly 'containerd-store': boolean },
  onRow: (row: Row) => void,
): Promise<void> {
  const args = [
    `--insecure-registry=${registryHost}`,
    `--feature=containerd-snapshotter=${flags['containerd-store']}`,
  ]
  const lab = await ImageLab.start(
    [1, 2, 3].map(() => ({ engine: 'docker', args })),
    'worker',
  )
  const registry = await Registry.start({ inNetwork: lab.hosts.host(1).wrap }, undefined, registryHost)
  try {
    const [skep, other] = [new Contender(lab, 'skep'), new Contender(lab, 'registry')]
    // Without a small deployment to warm up, the first contender would pay for the cold daemons.
    for (const contender of [skep, other]) {
      await contender.createProject(1)
      await contender.deploy()
    }
    const first: Round[] = []
    const later: Round[] = []
    const growth = await growthMb(
      lab.cluster.nodes.map(({ skepd }) => skepd.pid),
      async () => {
        while (first.length < firstDeployments) {
          await lab.on(1, 'stack rm skep registry')
          for (const node of [1, ...workers])
            await eventually('the tasks to end', async () => (await lab.on(node, 'ps -aq')) === '')
          // Another size makes the builder run the step again.
          for (const contender of [skep, other])
            await contender.createProject(Number(flags['image-mb']) + first.length)
          first.push([await skep.deploy(), await other.deploy()])
        }
        while (later.length < redeployments) later.push([await skep.deploy(), await other.deploy()])
      },
    )
    const compare = (name: string, samples: readonly Round[], timesDockerd: number) => {
      const medianMs = (at: 0 | 1) => 1000 * median(samples.map((pair) => pair[at].seconds))
      const figures = { skepd: medianMs(0), dockerd: { registry: medianMs(1) } }
      onRow({ name, unit: 'ms', lessIsBetter: true, goal: { timesDockerd }, ...figures })
    }
    compare('first deployment, beside a registry', first, 1 / 1.2)
    compare('one changed line, beside a registry', later, 1)
    onRow(
      below(2, 'one changed line, most to one node', 'MB', Math.max(...later.map(([own]) => own.receivedMb))),
    )
    onRow(below(100, 'largest growth of a skepd', 'MB', Math.max(...growth)))
  } finally {
    await registry.stop()
    await lab.stop()
  }
}
