// Skep and Compose each have one host, and take turns to deploy one replica with a volume.
import { join } from 'node:path'
import { connectInside } from '../../src/worker/dataplane/ports/namespace-sockets.js'
import { siteImage } from '../../test/lib/labs/site-bed.js'
import { openStream, type StreamKind } from '../../test/lib/labs/site-streams.js'
import type { TestCluster } from '../../test/lib/cluster/cluster.js'
import { eventually } from '../../test/lib/eventually.js'
import { Hosts } from '../../test/lib/hosts/hosts.js'
import { Laptop, managersOn } from '../../test/lib/hosts/laptop.js'
import { condaProgram, goProgram } from '../../test/lib/images/packages.js'
import { Clients } from '../rivals/clients.js'
import { siteName, traefikFlags, traefikPath } from '../rivals/orchestrator.js'
import { createProxy } from '../rivals/skep.js'
import type { Run, SceneGroup } from './scenes.js'

interface Scene {
  /** How long the program takes until it listens. */
  readonly boot: string
  /** The published port. Without one, the clients use a proxy. */
  readonly port?: number
  readonly stream?: StreamKind
  readonly path?: string
}

const scenes: Readonly<Record<string, Scene>> = {
  port: { boot: '1s', port: 8000 },
  'port-instant': { boot: '0s', port: 8000 },
  site: { boot: '1s' },
  websocket: { boot: '1s', stream: 'websocket' },
  events: { boot: '1s', stream: 'events' },
  'slow-requests': { boot: '1s', path: '/slow' },
}

/** One column of the table. */
interface Side {
  readonly column: 'skep' | 'compose' | 'program'
  readonly hosts: Hosts
  /** Replaces the running program. */
  deploy(scene: Scene): Promise<unknown>
}

export const deployments: SceneGroup = {
  scenes: Object.keys(scenes),
  async play(run) {
    const labs: Hosts[] = []
    let cluster: TestCluster | undefined
    const newLab = async () => {
      const hosts = await Hosts.create([{ engine: 'docker' }])
      labs.push(hosts)
      await hosts.startEngines()
      await hosts.host(1).docker.ok(`load -i ${siteImage()}`)
      return hosts
    }
    try {
      const [own, rival] = [await newLab(), await newLab()]
      cluster = await managersOn(own.all)
      await createProxy(cluster.node(1).skepd.socketPath, 2)
      await playRounds([await skepOn(own), composeOn(rival), programOn(rival)], run)
    } finally {
      await cluster?.stop()
      await Promise.all(labs.map((hosts) => hosts.stop()))
    }
  },
}

async function playRounds(sides: readonly Side[], { scenes: chosen, rounds, note }: Run): Promise<void> {
  for (const [name, scene] of Object.entries(scenes).filter(([key]) => chosen.includes(key))) {
    const turns = sides.filter(({ column }) => column !== 'program' || scene.port !== undefined)
    await Promise.all(turns.map((side) => deployAndServe(side, scene)))
    for (let round = 0; round < rounds; round++)
      for (const side of turns) {
        const { failed, downS, longestWaitS } = await measure(side, scene)
        note(side.column, `${name}: failed requests`, failed)
        if (scene.port !== undefined) note(side.column, `${name}: down, s`, downS)
        note(side.column, `${name}: longest wait, s`, longestWaitS)
      }
  }
}

async function measure(side: Side, scene: Scene) {
  const { hosts } = side
  const dial = () => connectInside(`/proc/${hosts.outside.initPid}/ns/net`, hosts.host(1).address, 80)
  const stream = scene.stream && (await openStream(dial(), siteName, scene.stream))
  const options = { port: portOf(side, scene), path: scene.path ?? '/', timeoutMs: 60_000 }
  return new Clients(hosts.outside, hosts.all, options)
    .during(() => deployAndServe(side, scene))
    .finally(() => stream?.destroy())
}

const portOf = ({ column }: Side, { port = 80 }: Scene) => (column === 'program' ? 8080 : port)

async function deployAndServe(side: Side, scene: Scene): Promise<void> {
  await side.deploy(scene)
  const clients = new Clients(side.hosts.outside, side.hosts.all, { port: portOf(side, scene) })
  await eventually(`the page from ${side.column}`, () => clients.areServed())
}

/** Returns a Compose file with a new release. Its health check has the default interval. */
function composeFile({ boot, port }: Scene, others: object = {}): string {
  const labels = port === undefined ? { 'skep.http': `${siteName}:8080`, 'skep.http.tls': 'off' } : {}
  const web = {
    image: 'site',
    environment: { NAME: String(performance.now()), BOOT: boot, ABRUPT: 'yes' },
    volumes: ['data:/data'],
    ports: port === undefined ? [] : [`${port}:8080`],
    healthcheck: { test: 'wget -q --spider http://127.0.0.1:8080/health' },
    stop_grace_period: '60s',
    deploy: { labels, update_config: { monitor: '500ms' } },
  }
  return JSON.stringify({ services: { web, ...others }, volumes: { data: {} } })
}

async function skepOn(hosts: Hosts): Promise<Side> {
  const laptop = new Laptop(hosts.outside)
  await laptop.ok('skep http on')
  return {
    column: 'skep',
    hosts,
    deploy(scene) {
      laptop.write('compose.yaml', composeFile(scene))
      return laptop.ok('skep deploy shop')
    },
  }
}

/** Its Traefik dials the service's name. With labels, it would wait for the first health check. */
function composeOn(hosts: Hosts): Side {
  const shell = new Laptop(hosts.host(1))
  const http = {
    routers: { web: { rule: `Host(\`${siteName}\`)`, service: 'web' } },
    services: { web: { loadBalancer: { servers: [{ url: 'http://web:8080' }] } } },
  }
  shell.write('routes.yml', JSON.stringify({ http }))
  const proxy = {
    image: 'site',
    command: ['traefik', ...traefikFlags, '--providers.file.filename=/routes.yml'],
    volumes: [`${traefikPath()}:/bin/traefik`, './routes.yml:/routes.yml'],
    ports: ['80:80'],
  }
  const compose = `DOCKER_HOST=unix://${hosts.host(1).socketPath} ${condaProgram('docker-compose', '2.40')}`
  return {
    column: 'compose',
    hosts,
    deploy(scene) {
      shell.write('compose.yaml', composeFile(scene, { proxy }))
      return shell.ok(`${compose} up --detach`)
    },
  }
}

/** Runs the program without a container. */
function programOn(hosts: Hosts): Side {
  const shell = new Laptop(hosts.host(1))
  const program = goProgram('site', join(process.cwd(), 'test/lib/labs/site.go'))
  // The lock makes the new process wait for the old one's end.
  const start = `flock --no-fork lock ${program} >/dev/null 2>&1 & echo $! >pid`
  return {
    column: 'program',
    hosts,
    deploy: ({ boot }) => shell.ok(`{ test ! -e pid || kill $(cat pid); }; ABRUPT=yes BOOT=${boot} ${start}`),
  }
}
