import assert from 'node:assert/strict'
import { chmodSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { DockerCli } from '../../../lib/clients/docker-cli.js'
import { eventually } from '../../../lib/eventually.js'
import type { Host } from '../../../lib/hosts/host.js'
import { Hosts } from '../../../lib/hosts/hosts.js'
import { needs } from '../../../lib/needs.js'
import { skepdPath, skepPath } from '../../../lib/cluster/programs.js'
import { Skepd } from '../../../lib/cluster/skepd.js'
import { listeners, openPaths, pathsIn, pidsOf, processes, type Surface } from './discover.js'
import { documentedSurfaces } from './page.js'

const create = 'service create -q -d --no-resolve-image --stop-signal SIGKILL'
const socketMount = '--mount type=bind,src=/var/run/docker.sock,dst=/api.sock'
const script = readFileSync('test/e2e/access/surfaces/try.pl', 'utf8')

/** The files of dockerd, containerd and the programs that Docker also runs. */
const ofDocker =
  /^\/run\/(docker\.pid|docker\/(?!plugins$|plugins\/skep).*|containerd(\/.*)?|xtables\.lock|mount(\/.*)?)$/

/** Names that need systemd, SSH, a registry or other settings, or that belong to the kernel if it has WireGuard. */
const notOnThisHost =
  /^(\/etc\/|\/tmp\/|\/var\/cache\/|udp …:(4789|7946)$|\/run\/(docker.sock|skep-host.lock|skep-engine|skep\/…\/|wireguard)|DATA_ROOT\/((engine|migration|spawn)\/|pulled))/

/** Exists only for a moment, so the test may or may not see it. */
const ping = 'raw 0.0.0.0:1'

/** Flags of `docker run`, after the Compose files of these programs. The host's paths are below `/host`. */
const containers = {
  Selenium: '--ipc host -v /dev/shm:/host/dev/shm -v /run/tmp:/host/run/tmp --network none',
  'Home Assistant': '--network host',
  'node-exporter': '--user 65534:0 --pid host --network host -v /:/host:ro,rslave',
  Glances: '--pid host --network none',
  cAdvisor: '-v /run:/host/run --network none',
  Netdata: '--pid host --network host --cap-add SYS_PTRACE -v /:/host:ro,rslave',
}

suite('what Skep has on a host', { skip: needs('cli', 'engine', 'nftables', 'wireguard') }, () => {
  let hosts: Hosts
  let host: Host
  let skepd: Skepd
  let docker: DockerCli
  let surfaces: readonly Surface[]
  const documented = documentedSurfaces()
  const entryOf = ({ name }: Surface) => documented.find(({ pattern }) => pattern.test(name))
  const skepPids = () => pidsOf(host, /\/(node|wireguard-go)$/)

  const asOnPage = (name: string) =>
    name
      .replace(skepd.dataRoot, 'DATA_ROOT')
      .replace('/var/run/', '/run/')
      .replace(/:8080$/, ':PUBLISHED_PORT')
      .replace(/:8000$/, ':UI_PORT')

  const runs = (count: number) =>
    eventually(`${count} tasks to run`, async () => {
      const ids = await docker.ok('ps -q --filter label=com.docker.swarm.task')
      return ids.match(/\w+/g)?.length === count
    })

  /** Starts each kind of process that Skep has. */
  async function useEverything(): Promise<void> {
    const { dataRoot, socketPath } = skepd
    await eventually('skepd to reach the engine', () => docker.ok('ps').then(() => true))
    await docker.ok(`swarm init --advertise-addr ${host.address}`)
    await docker.ok('secret create key -', 'secret')
    await docker.ok('network create -d overlay --attachable --opt encrypted vault')
    const web = '--secret key --network vault -p 8080:80 -p 8080:80/udp busybox httpd -f -p 0.0.0.0:80'
    await docker.ok(`${create} --name web ${socketMount} ${web}`)
    await docker.ok(`${create} --name proxy -l skep.api=discover ${socketMount} busybox sleep 1000`)
    host.spawn('skep ui', process.execPath, [
      skepPath,
      'ui',
      '--no-browser',
      '--port',
      '8000',
      '-H',
      skepd.host,
    ])
    const settings = { dataRoot, directory: join(dataRoot, 'migration'), skepdSocket: socketPath }
    const encoded = Buffer.from(JSON.stringify(settings)).toString('base64url')
    host.spawn('migration', process.execPath, [join(dirname(skepdPath), 'migration-main.js'), encoded])
    await runs(2)
  }

  before(async () => {
    // The current Docker mounts its own `/usr`, which the shared root below would pass on to skepd.
    hosts = await Hosts.create([{ engine: 'docker-20' }])
    host = hosts.host(1)
    // Open the way to both data roots, as `/var/lib` is open.
    chmodSync(host.dir, 0o755)
    // The hosts of all tests share `/tmp`, so Skep gets a temporary directory in which the test can see its files.
    host.run('mkdir -m 1777 /run/tmp')
    host.run('mount --make-rshared /')
    // As at boot, skepd starts before the engine and finds none of its directories.
    host.run('rm -r /run/docker /run/netns')
    const existing = new Set(await pathsIn(host, '/run', '/dev/shm'))
    const dataRoot = join(host.dir, 'skep')
    skepd = await Skepd.start({
      engine: `unix://${host.socketPath}`,
      dataRoot,
      args: '-H unix:// -H tcp://127.0.0.1:2375 --metrics-addr 127.0.0.1:9323'.split(' '),
      env: { TMPDIR: '/run/tmp' },
      wrap: host.wrap,
    })
    docker = new DockerCli(skepd.host)
    await host.startEngine()
    await useEverything()

    const discover = async () => {
      const pids = skepPids()
      const paths = [...(await pathsIn(host, '/run', '/dev/shm', dataRoot)), ...openPaths(host, pids)]
        .filter((path) => !existing.has(path) && !ofDocker.test(path))
        .map((path) => ({ name: path, target: path }))
      surfaces = [...processes(host, pids), ...paths, ...(await listeners(host, pids))]
        .filter(({ name }) => name !== skepd.socketPath)
        .map((surface) => ({ ...surface, name: asOnPage(surface.name) }))
    }
    await eventually('Skep to have all that the page lists', async () => {
      await discover()
      const missing = documented
        .filter(
          ({ name, pattern }) =>
            name !== ping && !notOnThisHost.test(name) && !surfaces.some((one) => pattern.test(one.name)),
        )
        .map(({ name }) => name)
      assert.deepEqual(missing, [])
      return true
    })
    // By default, this signal makes Node.js open a debugger for all users.
    await host.exec('kill', '-USR1', ...pidsOf(host, /\/node$/))
    await docker.ok('service ls')
    await discover()
  })
  after(async () => {
    docker?.dispose()
    await skepd?.kill()
    await hosts?.stop()
    await skepd?.stop()
  })

  test('docs/contributing/threat-model.md lists every uid, file, lock and socket', () => {
    const unlisted = surfaces.filter((surface) => entryOf(surface) === undefined)
    assert.deepEqual([...new Set(unlisted.map(({ name }) => name))], [])
  })

  /** Returns the thing of Docker that needs the same protection as `target`. */
  function counterpartOf(target: string): string {
    if (target.startsWith('pid ')) return `pid ${pidsOf(host, /\/dockerd$/).join()}`
    if (target.startsWith('tcp ')) return ''
    return target.startsWith(skepd.dataRoot) ? join(host.dir, 'data') : '/run/docker/containerd'
  }

  /**
   * Tries every surface, and returns the abilities that the page does not grant. A file is excused if the attacker can
   * open Docker's directory in the same place, and a process if the attacker can do the same to dockerd.
   * @param perl runs Perl as the attacker, and returns its output.
   */
  async function breaches(perl: (args: readonly string[]) => Promise<string>): Promise<readonly string[]> {
    const targets = surfaces.flatMap(({ target }) => target ?? [])
    const counterparts = new Map(targets.map((target) => [target, counterpartOf(target)]))
    const all = new Set([...targets, ...counterparts.values()].filter(Boolean))
    const lines = (await perl(['-e', script, ...all])).split('\n')
    return surfaces.flatMap((surface) => {
      const { name, target = '?' } = surface
      const underDocker = (ability: string) =>
        lines.includes(`${counterparts.get(target)}\t${target.startsWith('/') ? 'list' : ability}`)
      return lines
        .flatMap((line) => (line.startsWith(`${target}\t`) ? line.slice(target.length + 1) : []))
        .filter((ability) => entryOf(surface)?.allowed.includes(ability) !== true && !underDocker(ability))
        .map((ability) => `${ability} ${name}`)
    })
  }

  const asUser = (uid: number) => [`--reuid=${uid}`, `--regid=${uid}`, '--clear-groups']
  const user = (uid: number) => (args: readonly string[]) =>
    host.exec('setpriv', ...asUser(uid), 'perl', ...args)
  const nobody = 65_534

  test('other users can do only what the page says', async () => {
    for (const uid of [nobody, 1000]) assert.deepEqual(await breaches(user(uid)), [])
  })

  test('the control: the test notices an open file, an open socket and a shared uid', async (t) => {
    const opened = ['skepd.lock', 'skepd.sock'].map((name) => join(skepd.dataRoot, name))
    opened.push(host.path('/run/skep-migrate.sock'))
    for (const path of opened) {
      const { mode } = statSync(path)
      chmodSync(path, 0o666)
      t.after(() => chmodSync(path, mode))
    }
    assert.deepEqual([...new Set(await breaches(user(65_520)))].sort(), [
      'connect /run/skep-migrate.sock',
      'connect DATA_ROOT/skepd.sock',
      'read DATA_ROOT/skepd.lock',
      'signal uid 65520',
      'write DATA_ROOT/skepd.lock',
    ])
  })

  for (const [name, flags] of Object.entries(containers)) {
    test(`a container like ${name} can do no more than under Docker`, async () => {
      const perl = ['/usr', '/lib', '/lib64'].map((directory) => `-v ${directory}:${directory}:ro`).join(' ')
      const line = `run --rm -e ROOT=/host ${perl} ${flags} busybox /usr/bin/perl`.split(' ')
      const found = await breaches(async (args) => {
        const { code, stdout, stderr } = await host.docker.run([...line, ...args])
        assert.equal(code, 0, stderr)
        return stdout
      })
      assert.deepEqual(found, [])
    })
  }

  test('the docker CLI tells another user why the TCP port refuses', async () => {
    const info = host.exec('setpriv', ...asUser(1000), 'env', 'HOME=/', 'docker', '-H', '127.0.0.1', 'ps')
    await assert.rejects(info, /Error response from daemon: this port serves only root and the user who/)
  })

  test('a user who locks all that is open during a restart does not stop the networks', async () => {
    await skepd.terminate()
    const lockAll =
      'for (@ARGV) { open(my $f, "<", $_) or next; flock($f, 6); push @held, $f } warn "holds"; sleep'
    const paths = surfaces.flatMap(({ target }) => (target?.startsWith('/') ? target : []))
    const attacker = host.spawn('attacker', 'setpriv', [...asUser(nobody), 'perl', '-e', lockAll, ...paths])
    await eventually('the attacker to hold its locks', () => attacker.log().includes('holds'))
    await skepd.restart()
    await eventually('the manager', () => docker.ok('network create -d overlay later'))
    await docker.ok(`${create} --name later --network later busybox sleep 1000`)
    await runs(3)
    assert.match(host.run('ip netns list'), /(^sk-\w{12}\b[^]*){2}/m)
  })
})
