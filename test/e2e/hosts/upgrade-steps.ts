// Upgrades a running swarm of three managers and a worker to this build, and restores the backups of its old build.
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { packageVersion } from '../../../src/env/package-version.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { Versions } from '../../../src/routes/status.js'
import { eventually, waitTimeoutMs } from '../../lib/eventually.js'
import type { Debian } from '../../lib/hosts/debian.js'
import { importArchive, importBusybox } from '../../lib/images/busybox.js'
import { whoamiArchive } from '../../lib/images/whoami.js'
import {
  engineSocketOf,
  importProxyImage,
  labSteps,
  prepareLaterHost,
  TutorialLab,
} from '../../lib/labs/tutorial-lab.js'
import { buildPackageOf } from '../../lib/release/history.js'
import { importRestic } from '../../lib/servers/bucket.js'

const managers = ['10.201.0.1', '10.201.0.2', '10.201.0.3']
const worker = '10.201.0.4'
const addresses = [...managers, worker]
const newServer = '10.201.0.5'

/** The Compose keys that cluster version 2 has added, each with a service that uses it. */
const newKeys: Readonly<Record<string, object>> = {
  runtime: { runtime: 'runc' },
  device_cgroup_rules: { device_cgroup_rules: ['c 1:11 w'] },
  ipv4_address: { networks: { fixed: { ipv4_address: '172.30.0.53' } } },
  network_mode: { network_mode: 'service:owner' },
  post_start: { post_start: [{ command: 'true' }] },
  pre_stop: { pre_stop: [{ command: 'true' }] },
}

/** As `newKeys`, but only managers need to know these. */
const newManagerKeys: Readonly<Record<string, object>> = {
  pre_start: { pre_start: [{ command: 'true' }] },
}

/** Makes apt wait before it installs a package, until the test deletes `/run/held`. */
const holdApt = `echo 'DPkg::Pre-Invoke { "touch /run/held; while [ -e /run/held ]; do sleep 0.1; done"; };' \\
  >/etc/apt/apt.conf.d/hold`

/** A visit to the site passes the proxy, a look-up in Skep's DNS, and the virtual IP of `api`. */
const composeFile = `
name: hello
services:
  web:
    image: busybox
    command: httpd -f -p 80 -h /www
    volumes: ['./page:/www/cgi-bin/page:ro']
    deploy: { replicas: 2, labels: { skep.http: 'hello.test:80' } }
  api:
    image: whoami
    ports: ['8080:80']
    secrets: [password]
    deploy: { replicas: 3 }
  db:
    image: busybox
    command: sleep 9999
    stop_signal: KILL
    volumes: [data:/data]
    deploy: { labels: { skep.backup: '@yearly', skep.backup.mode: pause } }
volumes: { data: {} }
secrets: { password: { file: password } }
`
const page = `#!/bin/sh
answer=$(nc api 80 </dev/null) && [ -n "$answer" ] && printf 'Content-Type: text/plain\\r\\n\\r\\nok\\n'
`

const bucketFlags = '--credentials ~/bucket.ini --key-file ~/backup.key'

async function importSiteImages(socketPath: string): Promise<void> {
  await importBusybox(socketPath, [])
  await importArchive(socketPath, whoamiArchive(), 'whoami:latest', ['CMD ["/whoami", "80"]'])
}

interface UpgradeOptions {
  /** Returns the commit of the old build. */
  readonly findCommit: () => string
  /** Installs this build with apt on each of the lab's hosts: first on the managers, and one at a time. */
  readonly upgrade: (lab: TutorialLab) => Promise<unknown>
}

/** Adds the hooks and the tests to the current suite. */
export function addUpgradeSteps({ findCommit, upgrade }: UpgradeOptions): void {
  let lab: TutorialLab
  const step = labSteps(() => lab)
  const onAll = (script: string) => Promise.all(lab.hosts.map((host) => host.run(script)))
  const listContainers = () =>
    onAll(
      "docker inspect --format '{{.Name}} {{.State.StartedAt}}' $(docker ps --quiet --filter label=com.docker.swarm.task.id) | sed /new_/d | sort",
    )
  const inDatabase = (script: string) => lab.run(`skep exec -T hello_db sh -c '${script}'`)
  const oldBucket = () => join(lab.home, 'old-bucket')
  const readClusterVersion = async () =>
    (
      JSON.parse(await lab.host(1).run('skep status --format json 2>/dev/null || :')) as {
        versions: Versions
      }
    ).versions.clusterVersion
  const listNewOnWorker = async () =>
    (await lab.host(4).run('docker ps --all --filter name=new_ --format {{.Names}}')).match(
      /new_(?!owner)\w+/g,
    ) ?? []

  /** Writes the project `new`, whose services use these of the new keys on the worker. Returns its flag. */
  function writeNewProject(keys: readonly string[]): string {
    const deploy = { placement: { constraints: ['node.role==worker'] } }
    const plain = { image: 'busybox', command: 'sleep 9999', stop_signal: 'KILL', deploy }
    const services = Object.fromEntries(
      keys.map((key) => [key, { ...plain, ...newKeys[key], ...newManagerKeys[key] }]),
    )
    const networks = { fixed: { ipam: { config: [{ subnet: '172.30.0.0/24' }] } } }
    const file = join(lab.home, 'new.yaml')
    writeFileSync(file, JSON.stringify({ name: 'new', services: { ...services, owner: plain }, networks }))
    return `--file ${file}`
  }

  /** Each manager refuses the new keys, whether it has been upgraded or not. */
  async function checkMixedManagers(): Promise<void> {
    for (const [index, address] of managers.entries()) {
      const isUpgraded = (await lab.host(index + 1).run('skepd --version')).includes(packageVersion())
      for (const key of Object.keys({ ...newKeys, ...newManagerKeys })) {
        const line = `skep ${writeNewProject([key])} deploy --host ssh://root@${address}`
        // This `skep` deploys nothing through a manager without stored variables.
        const reason = isUpgraded
          ? `services\\.${key}\\.\\w+: needs cluster version 2, .* host upgrade`
          : 'too old for this command.* upgrade it'
        assert.match(await lab.run(line, { code: 1 }), new RegExp(reason))
      }
    }
    assert.doesNotMatch(await lab.host(1).run('docker service ls'), /new_/)
  }

  /** The managers accept the new keys, but the old worker gets none of their tasks. */
  async function checkOldWorker(): Promise<void> {
    await eventually(
      'the new cluster version',
      async () => (await readClusterVersion()) === latestClusterVersion,
    )
    await lab.run(`skep ${writeNewProject(Object.keys(newKeys))} deploy --detach`)
    for (const key of Object.keys(newKeys)) {
      await eventually(`the task with ${key} to wait`, async () =>
        (await lab.host(1).run(`docker service ps --no-trunc new_${key}`)).includes(
          'skepd needs an upgrade on 1 node',
        ),
      )
    }
    assert.deepEqual(await listNewOnWorker(), [])
  }

  /** Runs the upgrade, and calls `check` whenever it is about to install the package on a host. */
  async function upgradeInSteps(check: (upgradedHosts: number) => Promise<void>): Promise<void> {
    const heldFile = (host: Debian) => host.path('run/held')
    const releaseInTurn = async () => {
      for (let upgraded = 0; upgraded < addresses.length; upgraded++) {
        const held = await eventually('the next host', () => lab.hosts.map(heldFile).find(existsSync))
        await check(upgraded)
        rmSync(held)
      }
    }
    await onAll(holdApt)
    await Promise.all([upgrade(lab), releaseInTurn()])
  }

  function visit(address: string): Promise<string> {
    const flags = [
      '-fsS',
      '--max-time',
      '20',
      '--cacert',
      lab.pebble.rootFile,
      '--connect-to',
      `::${address}:`,
    ]
    return lab.laptop.exec('curl', ...flags, 'https://hello.test/cgi-bin/page').catch(String)
  }

  /** Sends requests to the site and to the published port of each host, until `work` ends. */
  async function sendTrafficDuring(work: () => Promise<unknown>) {
    const loads = addresses.map((address) =>
      lab.laptop.load(address, 8080, 'tcp', { everyMs: 50, timeoutMs: 10_000 }),
    )
    const pages: string[] = []
    const ended = new AbortController()
    const visitAll = async () => {
      while (!ended.signal.aborted) {
        for (const address of addresses) pages.push(await visit(address))
      }
    }
    await Promise.all([work().finally(() => ended.abort()), visitAll()])
    return { pages, reports: await Promise.all(loads.map((stop) => stop())) }
  }

  before(async () => {
    const packages = buildPackageOf(findCommit())
    lab = await TutorialLab.create({ servers: addresses.length })
    cpSync(packages, join(lab.home, 'release'), { recursive: true })
    mkdirSync(lab.project)
    writeFileSync(join(lab.project, 'compose.yaml'), composeFile)
    writeFileSync(join(lab.project, 'page'), page, { mode: 0o755 })
    writeFileSync(join(lab.project, 'password'), 'open sesame')
    await onAll('ufw disable')
  })
  after(() => lab?.stop())

  step("the old build's own skep sets up the hosts, and deploys a site", async () => {
    await lab.run('dpkg-deb --extract ~/release/*.deb ~/release/files')
    await lab.run('export PATH=~/release/files/usr/bin:$PATH')
    await lab.run(`cd ${lab.project}`)
    await lab.run(`skep host add --yes --package ~/release ${managers.map((ip) => `root@${ip}`).join(' ')}`)
    await lab.run(`skep host add --yes --package ~/release --worker root@${worker}`)
    for (const host of lab.hosts) {
      await importProxyImage(host)
      await importRestic(engineSocketOf(host))
      await importSiteImages(engineSocketOf(host))
    }
    // The proxy has an image of the user's choice, so a newer Traefik in this build does not replace it.
    await lab.run(`skep http on --email ops@example.org --acme ${lab.pebble.directory} --image traefik`)
    await lab.run(`skep backup target ${lab.bucket.url} ${bucketFlags}`)
    await lab.run('skep deploy')
    for (const address of addresses)
      await eventually(`the site at ${address}`, async () => (await visit(address)) === 'ok\n')
  })

  step('the old build makes backups', async () => {
    await inDatabase('echo order-1 >/data/orders')
    await lab.run('skep backup now')
    cpSync(lab.bucket.directory, oldBucket(), { recursive: true })
  })

  step('this build upgrades them, fails no request, and replaces no task', async () => {
    await lab.run(`export PATH=${lab.source}/bin:$PATH`)
    const containers = await listContainers()
    const hasNewKeys = (await readClusterVersion()) < 2
    const { pages, reports } = await sendTrafficDuring(() =>
      upgradeInSteps(async (upgradedHosts) => {
        if (hasNewKeys && upgradedHosts === managers.length - 1) await checkMixedManagers()
        if (hasNewKeys && upgradedHosts === managers.length) await checkOldWorker()
      }),
    )
    console.log(`${pages.length} visits, and ${reports.map(({ asked }) => asked).join(' + ')} connections`)

    assert.deepEqual(
      new Set(await onAll('skepd --version')),
      new Set([`skepd version ${packageVersion()}\n`]),
    )
    assert.deepEqual(new Set(pages), new Set(['ok\n']))
    for (const { asked, failures } of reports) {
      assert.notEqual(asked, 0)
      assert.deepEqual(failures, [])
    }
    assert.deepEqual(await listContainers(), containers)
    assert.doesNotMatch(await eventually('the status to be clear', () => lab.run('skep status')), /mixed/)
    assert.equal(await readClusterVersion(), latestClusterVersion)
    const expected = hasNewKeys ? Object.keys(newKeys).map((key) => `new_${key}`) : []
    await eventually('the waiting tasks', async () => {
      assert.deepEqual(new Set(await listNewOnWorker()), new Set(expected))
      return true
    })
  })

  step('deploying the same file replaces no task either, with this skep or the old one', async () => {
    const containers = await listContainers()
    for (const skep of ['skep', '~/release/files/usr/bin/skep'])
      await lab.run(`${skep} deploy && ${skep} status`)
    assert.deepEqual(await listContainers(), containers)
  })

  step("the upgraded swarm restores the old build's backup of a volume", async () => {
    await inDatabase('echo mistake >/data/orders')
    assert.match(await lab.run('skep volume restore hello_data'), /^Restored hello_data .*verified/m)
    assert.equal(await inDatabase('cat /data/orders'), 'order-1\n')
  })

  step("this build rebuilds the swarm on a new server from the old build's backups", async () => {
    await Promise.all(lab.hosts.map((host) => host.cutPower()))
    // The upgraded swarm has added backups of its own.
    await lab.bucket.kill()
    rmSync(lab.bucket.directory, { recursive: true })
    cpSync(oldBucket(), lab.bucket.directory, { recursive: true })
    await lab.bucket.start(lab.laptop)

    const host = await lab.boot()
    await host.run('ufw disable')
    await prepareLaterHost(host)
    await importSiteImages(host.path('run/docker.sock'))
    await lab.run(`skep host add --yes root@${newServer} --restore ${lab.bucket.url} ${bucketFlags}`, {
      timeoutMs: 2 * waitTimeoutMs,
    })
    assert.equal(await inDatabase('cat /data/orders'), 'order-1\n')
    await eventually('the site', async () => (await visit(newServer)) === 'ok\n')
  })
}
