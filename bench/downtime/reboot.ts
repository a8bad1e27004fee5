import { siteImage } from '../../test/lib/labs/site-bed.js'
import type { TestCluster } from '../../test/lib/cluster/cluster.js'
import { eventually } from '../../test/lib/eventually.js'
import { Hosts } from '../../test/lib/hosts/hosts.js'
import { Laptop, managersOn } from '../../test/lib/hosts/laptop.js'
import { condaProgram } from '../../test/lib/images/packages.js'
import { Clients } from '../rivals/clients.js'
import type { Note } from '../rivals/round.js'

const watchMs = 75_000

const project = `
services:
  db:
    image: site
    command: sh -c 'test ! -e /data/used || sleep 45; touch /data/used; exec site'
    volumes: ['data:/data']
    restart: always
    healthcheck: { test: 'wget -q --spider http://127.0.0.1:8080/health', interval: 5s, start_period: 2m }
  app:
    image: site
    command: sh -c 'timeout 2 wget -q --spider http://db:8080/health && exec site'
    ports: ['80:8080']
    depends_on: { db: { condition: service_healthy } }
    deploy: { restart_policy: { condition: on-failure, max_attempts: 3 } }
volumes:
  data:
`

/** Reboots a host whose database then needs 45 s, and whose application exits if it starts without it. */
export async function playReboots(column: 'skep' | 'compose', rounds: number, note: Note): Promise<void> {
  const hosts = await Hosts.create([{ engine: 'docker' }])
  const host = hosts.host(1)
  let cluster: TestCluster | undefined
  try {
    await host.startEngine()
    await host.docker.ok(`load -i ${siteImage()}`)
    if (column === 'skep') cluster = await managersOn(hosts.all)
    const compose = `DOCKER_HOST=unix://${host.socketPath} ${condaProgram('docker-compose', '2.40')} up --detach`
    const laptop = new Laptop(hosts.outside)
    laptop.write('compose.yaml', project)
    const clients = () => new Clients(hosts.outside, hosts.all)
    for (let round = 0; round < rounds; round++) {
      if (!(await clients().areServed())) await laptop.ok(column === 'skep' ? 'skep deploy shop' : compose)
      await eventually('the application', () => clients().areServed())
      const { failed, seconds } = await clients().during(async () => {
        const startMs = performance.now()
        await host.reboot()
        await Promise.all([cluster?.node(1).skepd.restart('SIGKILL'), host.startEngine()])
        await clients().untilServed(startMs, watchMs)
      })
      note('reboot: applications that stay down', (await clients().areServed()) ? 0 : 1)
      note('reboot: failed requests', failed)
      note(`reboot: longest wait, at most ${watchMs / 1000} s`, seconds)
    }
  } finally {
    await cluster?.stop()
    await hosts.stop()
  }
}
