import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { importAppImage } from '../images/app-images.js'
import { importBusybox } from '../images/busybox.js'
import { Debian } from '../hosts/debian.js'
import { eventually } from '../eventually.js'
import type { Machine } from '../hosts/machine.js'
import type { Need } from '../needs.js'
import { online } from '../runner/sandbox.js'
import { Switch } from '../hosts/switch.js'

export interface MigrationLabOptions {
  readonly docker: '20.10' | '28.5'
  readonly managers: number
  readonly workers: number
  readonly autolock?: boolean
  readonly losesPower?: boolean
}

export type Product = 'Docker' | 'Skep'

export const migrationNeeds: readonly Need[] = ['debian', 'packages', 'engine', 'apt', 'conda']
export const page = 'welcome to the shop'
export const password = 'a-password-that-no-file-may-show'

const lines = (text: string) => text.split('\n').filter((line) => line !== '')

/** Debian hosts with systemd that run `migration-shop.yaml` and a finished job in Docker's own swarm. Managers come first. */
export class MigrationLab {
  readonly hosts: readonly Debian[]
  readonly options: MigrationLabOptions
  readonly #switch: Switch
  #firstRow: number | undefined
  #firstVolumes: readonly string[] | undefined

  private constructor(options: MigrationLabOptions, hosts: readonly Debian[], at: Switch) {
    this.options = options
    this.hosts = hosts
    this.#switch = at
  }

  static async create(options: MigrationLabOptions): Promise<MigrationLab> {
    const at = await Switch.create()
    const engine =
      options.docker === '20.10' ? { suite: 'bookworm' } : { suite: 'trixie', currentDocker: true }
    const numbers = Array.from({ length: options.managers + options.workers }, (_, index) => index + 1)
    const hosts = await Promise.all(
      numbers.map((number) =>
        Debian.boot({ ...engine, hasDisk: options.losesPower === true, port: { at, number } }),
      ),
    )
    const lab = new MigrationLab(options, hosts, at)
    try {
      await Promise.all(hosts.map((host, index) => importImages(host, index < options.managers)))
      await lab.#formSwarm()
      await lab.#deploy()
      await lab.assertIntact('Docker')
      return lab
    } catch (error) {
      await lab.stop()
      throw error
    }
  }

  /** Returns a host by its number, starting at 1. */
  host(number: number): Debian {
    const host = this.hosts[number - 1]
    assert.ok(host, `there is no host ${number}`)
    return host
  }

  /** The last host. With one worker, it has the database. */
  get worker(): Debian {
    return this.host(this.hosts.length)
  }

  /** A machine in the hosts' network that is not in the swarm. */
  get outside(): Machine {
    return this.#switch.machine
  }

  /** The addresses of the Traefik tasks. */
  get urls(): readonly string[] {
    return Array.from({ length: this.options.managers }, (_, index) => `http://10.201.0.${index + 1}/`)
  }

  /** Runs a script on the first manager. */
  run(script: string): Promise<string> {
    return this.host(1).run(script)
  }

  onAll(script: string): Promise<readonly string[]> {
    return Promise.all(this.hosts.map((host) => host.run(script)))
  }

  /** Makes the switch drop a host's packets, or carry them again. */
  setLink(number: number, state: 'up' | 'down'): void {
    this.#switch.setPort(number, state)
  }

  /** Installs the Debian package on these hosts, and waits until each takes orders. */
  async install(hosts = this.hosts): Promise<void> {
    const directory = mkdtempSync(join(tmpdir(), 'skep-package-'))
    try {
      const args = ['packaging/build.mjs', '--running-node', '--out', directory, 'deb']
      const path = execFileSync(...online(process.execPath, ...args), { encoding: 'utf8' }).trim()
      for (const host of hosts) copyFileSync(path, host.path('root/skep.deb'))
    } finally {
      rmSync(directory, { recursive: true })
    }
    await Promise.all(hosts.map((host) => host.run('dpkg --install /root/skep.deb; rm /root/skep.deb')))
    await Promise.all(hosts.map(untilListening))
  }

  /** Deploys the stack with the stock CLI. The password is on the host only meanwhile. */
  deploy(variables = ''): Promise<string> {
    return this.run(`cd /root
echo '${page}' >page.html
echo '${password}' >password
${variables} docker stack deploy --resolve-image never --compose-file shop.yaml shop
rm password`)
  }

  /** Starts `skep migrate` on a host. Resolves with its output, or rejects with it. */
  migrate(flags: string, number = 1): Promise<string> {
    return this.host(number)
      .run(`skep migrate ${flags}`)
      .catch((error: { readonly stdout: string }) =>
        Promise.reject(new Error(error.stdout, { cause: error })),
      )
  }

  /** Checks that one product runs the swarm on all hosts, and that no task has lost its data or started without it. */
  async assertIntact(product: Product): Promise<void> {
    await this.untilServing()
    const acknowledged = await this.acknowledged()
    const stored = new Set(await this.stored())
    assert.equal(acknowledged[0], (this.#firstRow ??= acknowledged[0]), "the writer's anonymous volume")
    assert.deepEqual(
      acknowledged.filter((row) => !stored.has(row)),
      [],
      'lost rows',
    )
    assert.deepEqual(await this.#volumes(), (this.#firstVolumes ??= await this.#volumes()))
    assert.deepEqual(
      (await this.onAll('cat /var/lib/docker/volumes/setup/_data/runs 2>/dev/null || true')).join(''),
      'ran\n',
    )
    const states = await this.onAll(
      `docker version | grep -c Skep || true; docker info --format '{{.Swarm.LocalNodeState}}'`,
    )
    for (const state of states)
      assert.match(state, product === 'Skep' ? /^[1-9]\nactive\n$/ : /^0\nactive\n$/)
    const nodes = lines(await this.run("docker node ls --format '{{.Status}} {{.Availability}}'"))
    assert.deepEqual(
      nodes,
      this.hosts.map(() => 'Ready Active'),
    )
  }

  /** The named volumes of each host. A task that started on another host would have added one. */
  #volumes(): Promise<readonly string[]> {
    return this.onAll("docker volume ls -q | grep -E '^(shop_|shard-|setup)' | sort || true")
  }

  /** Waits until Traefik answers on each manager, and the database takes a new row. */
  async untilServing(): Promise<void> {
    for (const url of this.urls) {
      const get = () => this.outside.exec('busybox', 'timeout', '3', 'wget', '-qO-', url)
      await eventually(`the page at ${url}`, async () => (await get()).includes(page))
    }
    const sinceMs = Date.now()
    await eventually('a new row', async () => ((await this.acknowledged()).at(-1) ?? 0) > sinceMs)
  }

  async untilShardsRun(): Promise<void> {
    await eventually(
      'all replicas',
      async () => (await this.inTasks('shop_shard', 'echo')).join('').length === 2,
    )
  }

  /** The times (Unix ms) of the rows that the database has acknowledged. */
  async acknowledged(): Promise<readonly number[]> {
    const notes = (await this.inTasks('shop_writer', 'cat /acks/rows')).join('')
    // The writer does not flush its notes, so a power cut can leave zeros in place of the last ones.
    return lines(notes.replaceAll(/^\d*\0+/gm, '')).map((line) => {
      assert.match(line, /^\d+$/, `the writer has noted ${JSON.stringify(line)}`)
      return Number(line)
    })
  }

  /** The times (Unix ms) of the rows in the database. */
  async stored(): Promise<readonly number[]> {
    return lines((await this.inTasks('shop_db', "psql -U postgres -Atc 'table rows'")).join('')).map(Number)
  }

  /** Runs a command in each running container of a service. Returns the output of each host. */
  inTasks(service: string, command: string): Promise<readonly string[]> {
    return this.onAll(`for id in $(docker ps -qf label=com.docker.swarm.service.name=${service}); do
      docker exec $id ${command}
    done`)
  }

  async stop(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.stop()))
    await this.outside.stop()
  }

  async #formSwarm(): Promise<void> {
    const { managers, autolock = false } = this.options
    await this.run(`docker network create --subnet 172.29.0.0/24 --gateway 172.29.0.1 \\
  --opt com.docker.network.bridge.name=docker_gwbridge docker_gwbridge
docker swarm init --advertise-addr eth0 --autolock=${autolock}`)
    for (const [index, host] of this.hosts.entries()) {
      if (index === 0) continue
      const token = await this.run(`docker swarm join-token -q ${index < managers ? 'manager' : 'worker'}`)
      await host.run(`docker swarm join --token ${token.trim()} 10.201.0.1`)
    }
  }

  /** The database starts while the managers are paused, so it is on a worker without a constraint. */
  async #deploy(): Promise<void> {
    copyFileSync('test/lib/labs/migration-shop.yaml', this.host(1).path('root/shop.yaml'))
    const setManagers = (availability: string) =>
      this.run(
        `docker node ls -qf role=manager | xargs -n 1 docker node update --availability ${availability}`,
      )
    await setManagers('pause')
    await this.deploy('EARLY=0')
    await this.run(`docker node update --label-add zone=a host-1
docker service create --quiet --name setup --mode replicated-job --no-resolve-image --mount source=setup,target=/data \
  busybox sh -c 'echo ran >>/data/runs'`)
    await setManagers('active')
    await this.deploy()
    await this.untilShardsRun()
  }
}

export const untilListening = (host: Debian): Promise<boolean> =>
  eventually('the migration service', async () => (await host.run('ss -Hltn sport 2378')) !== '')

async function importImages(host: Debian, isManager: boolean): Promise<void> {
  const socketPath = host.path('run/docker.sock')
  await importBusybox(socketPath, [])
  await importAppImage(socketPath, 'postgres')
  if (isManager) await importAppImage(socketPath, 'traefik')
}
