// Upgrades a running swarm from the newest release to this build. If there is no release, it starts from HEAD.
import assert from 'node:assert/strict'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { importArchive, importBusybox } from '../../lib/images/busybox.js'
import { whoamiArchive } from '../../lib/images/whoami.js'
import { engineSocketOf, importProxyImage, labSteps, skip, TutorialLab } from '../../lib/labs/tutorial-lab.js'
import { buildPackageOf, findNewestRelease } from '../../lib/release/history.js'

/** This build may still have the release's version, and `skep host upgrade` would then do nothing. */
const nextVersion = '999.0.0'
const addresses = ['10.201.0.1', '10.201.0.2', '10.201.0.3']

/** A visit to the site passes the proxy, a look-up in Skep's DNS, and the virtual IP of `api`. */
const composeFile = `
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
    volumes: [data:/data]
volumes: { data: {} }
secrets: { password: { file: password } }
`
const page = `#!/bin/sh
answer=$(nc api 80 </dev/null) && [ -n "$answer" ] && printf 'Content-Type: text/plain\\r\\n\\r\\nok\\n'
`

suite('an upgrade from the newest release', { skip }, () => {
  let lab: TutorialLab
  const step = labSteps(() => lab)
  const onAll = (script: string) => Promise.all(lab.hosts.map((host) => host.run(script)))
  const listContainers = () =>
    onAll("docker inspect --format '{{.Name}} {{.State.StartedAt}}' $(docker ps --quiet) | sort")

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
    const packages = buildPackageOf(findNewestRelease() ?? 'HEAD')
    lab = await TutorialLab.create()
    await lab.repack(nextVersion)
    cpSync(packages, join(lab.home, 'release'), { recursive: true })
    mkdirSync(lab.project)
    writeFileSync(join(lab.project, 'compose.yaml'), composeFile)
    writeFileSync(join(lab.project, 'page'), page, { mode: 0o755 })
    writeFileSync(join(lab.project, 'password'), 'open sesame')
    await onAll('ufw disable')
  })
  after(() => lab?.stop())

  step("the release's own skep sets up three hosts, and deploys a site", async () => {
    await lab.run('dpkg-deb --extract ~/release/*.deb ~/release/files')
    await lab.run('export PATH=~/release/files/usr/bin:$PATH')
    await lab.run(`cd ${lab.project}`)
    await lab.run(`skep host add --yes --package ~/release ${addresses.map((ip) => `root@${ip}`).join(' ')}`)
    for (const host of lab.hosts) {
      await importProxyImage(host)
      await importBusybox(engineSocketOf(host), [])
      await importArchive(engineSocketOf(host), whoamiArchive(), 'whoami:latest', ['CMD ["/whoami", "80"]'])
    }
    // The proxy has an image of the user's choice, so a newer Traefik in this build does not replace it.
    await lab.run(`skep http on --email ops@example.org --acme ${lab.pebble.directory} --image traefik`)
    await lab.run('skep deploy')
    for (const address of addresses)
      await eventually(`the site at ${address}`, async () => (await visit(address)) === 'ok\n')
  })

  step('this build upgrades them, fails no request, and replaces no task', async () => {
    await lab.run(`export PATH=${lab.source}/bin:$PATH`)
    const containers = await listContainers()
    const { pages, reports } = await sendTrafficDuring(() => lab.run('skep host upgrade --yes --package ~'))
    console.log(`${pages.length} visits, and ${reports.map(({ asked }) => asked).join(' + ')} connections`)

    assert.deepEqual(new Set(await onAll('skepd --version')), new Set([`skepd version ${nextVersion}\n`]))
    assert.deepEqual(new Set(pages), new Set(['ok\n']))
    for (const { asked, failures } of reports) {
      assert.notEqual(asked, 0)
      assert.deepEqual(failures, [])
    }
    assert.deepEqual(await listContainers(), containers)
    assert.doesNotMatch(await eventually('the status to be clear', () => lab.run('skep status')), /mixed/)
  })

  step('deploying the same file with this build replaces no task either', async () => {
    const containers = await listContainers()
    await lab.run('skep deploy')
    assert.deepEqual(await listContainers(), containers)
  })
})
