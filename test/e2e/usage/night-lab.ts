import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { setTimeout as wait } from 'node:timers/promises'
import { proxySpec } from '../../../src/features/https/cli/proxy-service.js'
import type { UsageHistory } from '../../../src/routes/schema/usage.js'
import { connectInside } from '../../../src/worker/dataplane/ports/namespace-sockets.js'
import { TestCluster, type Site } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { Laptop, laptopFlags } from '../../lib/hosts/laptop.js'
import { condaProgram } from '../../lib/images/packages.js'
import { siteImage } from '../../lib/labs/site-bed.js'
import { Bucket, importRestic } from '../../lib/servers/bucket.js'
import { ShiftedClock } from './shifted-clock.js'

const minuteMs = 60_000
const nightMs = 360 * minuteMs
export const failedCheckouts = 150

/** When each trouble of the night happened, in Unix ms. */
export type Night = Readonly<Record<'burst' | 'kill' | 'cron' | 'backup' | 'reboot', number>>

const web = `
mkdir -p /www/cgi-bin; echo welcome >/www/index.html
cat >/www/cgi-bin/checkout <<'END'
#!/bin/sh
echo 'ERROR checkout: the payment gateway refused our certificate' >/proc/1/fd/2
printf 'Status: 500 Internal Server Error\\r\\n\\r\\n'
END
chmod +x /www/cgi-bin/checkout
httpd -p 8080 -h /www
while echo 'INFO pool: 4 connections idle'; do sleep 5; done`

/** Holds as many MiB as the file `/tmp/leak` says, and takes one more each second. */
const worker = `
echo 'INFO worker started'; echo 0 >/tmp/leak; held=0
while sleep 1; do
  [ $held -lt $(cat /tmp/leak) ] || continue
  head -c 1048576 /dev/zero >>/dev/shm/cache; held=$((held + 1))
  echo "WARN thumbnail cache has grown to $held MiB"
done`

function defineService(script: string, deploy: object, more: object = {}) {
  const command = ['sh', '-ec', script.replaceAll('$', '$$$$')]
  return { image: 'site', command, stop_signal: 'KILL', deploy, ...more }
}
const onNode = (number: number) => ({ placement: { constraints: [`node.hostname == node-${number}`] } })
const siteLabels = (name: string) => ({ 'skep.http': `${name}.test:8080`, 'skep.http.tls': 'off' })

function everyDayAt(atMs: number): string {
  const time = new Date(atMs)
  return `${time.getUTCMinutes()} ${time.getUTCHours()} * * *`
}

function defineStacks(plan: Night) {
  const backupLabels = {
    'skep.backup': everyDayAt(plan.backup),
    'skep.backup.mode': 'live',
    'skep.backup.paths': 'all',
    'skep.backup.before': `[ ! -e /tmp/locked ] || { echo 'dump: table "orders" is locked' >&2; exit 1; }`,
  }
  const report = "echo 'INFO reading orders'; echo 'FATAL column \"vat_rate\" does not exist' >&2; exit 3"
  return {
    blog: { services: { web: defineService(web, { ...onNode(1), labels: siteLabels('blog') }) } },
    shop: {
      services: {
        web: defineService(web, { ...onNode(2), labels: siteLabels('shop') }),
        worker: defineService(worker, { ...onNode(2), resources: { limits: { memory: '48m' } } }),
        db: defineService(
          "echo honey >/data/orders; echo 'INFO ready'; sleep 1d",
          { ...onNode(3), labels: backupLabels },
          { volumes: ['data:/data'] },
        ),
        report: defineService(report, {
          ...onNode(3),
          mode: 'replicated-job',
          restart_policy: { condition: 'none' },
          labels: { 'skep.cron': everyDayAt(plan.cron) },
        }),
      },
      volumes: { data: {} },
    },
  }
}

/** Three managers with two stacks, which go through six hours in a few minutes. That night ends at the real time. */
export class NightLab {
  readonly cluster: TestCluster
  readonly laptop: Laptop
  readonly #hosts: Hosts
  readonly #clock: ShiftedClock
  readonly #agent: Agent

  private constructor(hosts: Hosts, cluster: TestCluster, clock: ShiftedClock) {
    this.#hosts = hosts
    this.cluster = cluster
    this.#clock = clock
    this.laptop = new Laptop(hosts.outside)
    this.laptop.manager = hosts.host(2).address
    this.#agent = Object.assign(new Agent({ keepAlive: true }), {
      createConnection: () => connectInside(`/proc/${hosts.outside.initPid}/ns/net`, this.laptop.manager, 80),
    })
  }

  /** @param atEnd registers work that stops the lab. */
  static async start(atEnd: (stop: () => unknown) => void): Promise<NightLab> {
    const hosts = await Hosts.create([{ engine: 'docker' }, { engine: 'docker' }, { engine: 'docker' }])
    const bucket = new Bucket()
    let cluster: TestCluster | undefined = undefined
    atEnd(async () => {
      await cluster?.stop()
      await bucket.remove()
      await hosts.stop()
    })
    await Promise.all([hosts.startEngines(), bucket.start(hosts.outside)])
    const archive = siteImage()
    for (const { docker, socketPath } of hosts.all)
      await Promise.all([docker.ok(`load -i ${archive}`), importRestic(socketPath)])

    const clock = new ShiftedClock(join(hosts.host(1).dir, 'clock.json'), nightMs)
    const sites = hosts.all.map(({ address, engineUrl, wrap }): Site => ({
      address,
      engineUrl,
      wrap: (...line) => wrap(...clock.wrap(...line)),
    }))
    cluster = await TestCluster.start(sites, laptopFlags, { port: 2377 })
    await cluster.form(3)

    const lab = new NightLab(hosts, cluster, clock)
    await lab.#createProxy()
    lab.laptop.write('aws.ini', bucket.credentials)
    await lab.laptop.ok(`skep backup target ${bucket.url} --credentials aws.ini --key-file backup.key`)
    return lab
  }

  /** Reads the history from node 2, which is up all night. */
  async readHistory(query = ''): Promise<UsageHistory> {
    const reply = await this.cluster.node(2).skepd.request('GET', `/skep/v1/usage/history?${query}`)
    assert.equal(reply.status, 200, reply.text)
    return reply.json() as UsageHistory
  }

  /** The clock runs fast between the troubles, and at the real pace during each. */
  async stage(): Promise<Night> {
    const startMs = Math.ceil(this.#clock.read() / minuteMs) * minuteMs
    const after = (minutes: number) => startMs + minutes * minuteMs
    const plan = {
      burst: after(52),
      kill: after(137),
      cron: after(185),
      backup: after(230),
      reboot: after(293),
    }
    for (const [name, stack] of Object.entries(defineStacks(plan))) {
      this.laptop.write(`${name}.yaml`, JSON.stringify(stack))
      await this.laptop.ok(`skep deploy -c ${name}.yaml ${name}`)
    }
    await this.laptop.ok('skep backup now')
    const morning = new AbortController()
    const visitors = this.#sendVisitors(morning.signal)
    try {
      const burst = await this.#failCheckouts(plan.burst)
      const kill = await this.#leakMemory(plan.kill)
      await this.#clock.runTo(plan.cron)
      await this.#untilMarked('problem', 'shop_report')
      await this.#failBackup(plan.backup)
      const reboot = await this.#rebootLeader(plan.reboot)
      await this.#clock.runTo()
      this.#shiftLogs()
      return { ...plan, burst, kill, reboot }
    } finally {
      morning.abort()
      await visitors
    }
  }

  async #failCheckouts(atMs: number): Promise<number> {
    await this.#clock.runTo(atMs)
    await this.#untilSampled(2)
    const burstMs = this.#clock.read()
    for (let sent = 0; sent < failedCheckouts; sent++)
      assert.equal(await this.#visit('shop', '/cgi-bin/checkout'), 500)
    await eventually('the errors in the history', async () => {
      const { services } = await this.readHistory('name=shop_web')
      return services[0]?.errors === failedCheckouts
    })
    return burstMs
  }

  async #leakMemory(atMs: number): Promise<number> {
    const host = this.#hosts.host(2)
    const [container = ''] = await host.containersOf('shop_worker')
    await host.shellIn(container, 'echo 43 >/tmp/leak')
    await this.#clock.runTo(atMs)
    await this.#untilSampled(2)
    await host.shellIn(container, 'echo 99 >/tmp/leak')
    await eventually('the kill', async () => !(await host.containersOf('shop_worker')).includes(container))
    const killMs = this.#clock.read()
    await this.#untilMarked('crash', 'shop_worker')
    return killMs
  }

  /** The next attempt works, so the status shows nothing of it in the morning. */
  async #failBackup(atMs: number): Promise<void> {
    const host = this.#hosts.host(3)
    const [container = ''] = await host.containersOf('shop_db')
    await host.shellIn(container, 'touch /tmp/locked')
    await this.#clock.runTo(atMs)
    await this.#untilMarked('problem', 'shop_db')
    await host.shellIn(container, 'rm /tmp/locked')
    await eventually('a backup', () => this.laptop.ok('skep backup now shop_db'))
  }

  async #rebootLeader(atMs: number): Promise<number> {
    const [host, { skepd }] = [this.#hosts.host(1), this.cluster.node(1)]
    await this.#clock.runTo(atMs)
    // A host loses its last minute when it goes down, and the last real minute was more than an hour.
    await this.#untilSampled(1)
    const sampledMs = Date.now()
    await eventually('a save', () => statSync(join(skepd.dataRoot, 'swarm/usage')).mtimeMs > sampledMs)
    assert.equal((await this.cluster.list(2))[0], 'node-1 ready active leader')

    const rebootMs = this.#clock.read()
    await host.reboot()
    await eventually('node-1 to be down', async () => (await this.cluster.list(2))[0]?.includes(' down '))
    await host.startEngine()
    await skepd.restart('SIGKILL')
    await eventually('the blog to be back', async () => (await this.#visit('blog')) === 200)
    // The proxy's counts can miss the next sample, and the fast clock would spread them over half an hour.
    await this.#untilSampled(2)
    await this.#untilSampled(2)
    return rebootMs
  }

  #shiftLogs(): void {
    for (const { dir } of this.#hosts.all) {
      const containers = join(dir, 'data/containers')
      for (const name of readdirSync(containers, { recursive: true, encoding: 'utf8' }))
        if (name.endsWith('-json.log')) this.#clock.shiftLog(join(containers, name))
    }
  }

  #untilMarked(kind: string, service: string): Promise<unknown> {
    return eventually(`a ${kind} of ${service}`, async () =>
      (await this.readHistory()).marks.find((mark) => mark.kind === kind && mark.serviceName === service),
    )
  }

  /** Waits for a node's next sample, which ends the steps that the fast clock has skipped. */
  #untilSampled(node: number): Promise<unknown> {
    const since = new Date(this.#clock.read()).toISOString()
    return eventually(`a sample of node-${node}`, async () =>
      (await this.readHistory(`node=node-${node}&since=${since}`)).memoryBytes.some(Boolean),
    )
  }

  /** Visits each site a few times in each minute of the shifted clock. */
  async #sendVisitors(signal: AbortSignal): Promise<void> {
    for (let dueMs = this.#clock.read(); !signal.aborted; await wait(100)) {
      for (; dueMs < this.#clock.read(); dueMs += 20_000) {
        // The reboot breaks some connections, as it would for real visitors.
        await Promise.allSettled([this.#visit('shop'), this.#visit('blog')])
      }
    }
  }

  /** @returns the status of the response. */
  #visit(site: string, path = '/'): Promise<number | undefined> {
    return new Promise((resolve, reject) => {
      const options = { agent: this.#agent, host: `${site}.test`, path, signal: AbortSignal.timeout(20_000) }
      request(options, (response) => resolve(response.resume().statusCode))
        .on('error', reject)
        .end()
    })
  }

  /** Mounts Traefik into the image `site`, which is much faster than importing its own. */
  async #createProxy(): Promise<void> {
    const body = proxySpec({ image: 'site', replicas: 1 })
    const Mounts = [{ Type: 'bind', Source: condaProgram('traefik', '3.7'), Target: '/bin/traefik' }]
    const ContainerSpec = { ...body.TaskTemplate?.ContainerSpec, Command: ['traefik'], Mounts }
    const Placement = { Constraints: ['node.hostname == node-2'] }
    const TaskTemplate = { ...body.TaskTemplate, ContainerSpec, Placement }
    const reply = await this.cluster
      .node(2)
      .skepd.request('POST', '/services/create', { body: { ...body, TaskTemplate } })
    assert.equal(reply.status, 201, reply.text)
  }
}
