import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { commandsOf, fileOf } from '../../lib/clients/page-commands.js'
import { publishDownload } from '../../lib/clients/workflow.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { Laptop, laptopFlags } from '../../lib/hosts/laptop.js'
import { ImageRoot } from '../../lib/images/image.js'
import { findProgram, needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'

const page = 'docs/recipes.md'
const gitServer = '10.201.0.254'

const shopFile = (service: string) => `services:
  web:
    ${service}
    stop_signal: KILL
    deploy: { update_config: { monitor: 3s } }`

/** Stands in for `docker:cli` with Alpine's Git and Node.js. @returns the archive. */
function buildBaseImage(directory: string): string {
  const root = new ImageRoot()
  root.add(process.execPath, '/bin/node')
  for (const name of ['git', 'docker']) root.add(findProgram(name) ?? name, `/bin/${name}`)
  const helpers = execFileSync('git', ['--exec-path'], { encoding: 'utf8' }).trim()
  root.add(join(helpers, 'git-remote-http'))
  return root.save('docker:cli', {}, directory)
}

suite(
  `"Deploy on push without CI" of ${page}`,
  { skip: needs('cli', 'engine', 'nftables', 'registry') },
  () => {
    let cluster: TestCluster
    let laptop: Laptop

    async function run(line: string, expectedCode = 0): Promise<string> {
      const { code, stdout, stderr } = await laptop.run(`set -e; ${line}`)
      assert.equal(code, expectedCode, `${line}\n${stderr}${stdout}`)
      return stderr + stdout
    }
    const runJob = (expectedCode = 0) => run('cd push; skep run deploy', expectedCode)
    const findContainer = () => run('docker ps -q --filter name=shop_web')
    const readVersion = () => run('cd shop; skep exec web cat /version')

    async function push(message: string, files: Readonly<Record<string, string>>): Promise<void> {
      for (const [name, content] of Object.entries(files)) laptop.write(`shop/${name}`, content)
      const author = '-c user.name=Ann -c user.email=ann@example.org'
      await run(`cd shop; git add .; git ${author} commit -qm '${message}'; git push -q ../www/shop.git main`)
    }
    const pushVersion = (version: string, last = 'CMD sleep 9999') =>
      push(version, { version, Dockerfile: `FROM busybox\nCOPY version /\n${last}` })

    before(async () => {
      cluster = await TestCluster.swarm([{ engine: 'docker' }], { args: laptopFlags })
      const directory = mkdtempSync(join(tmpdir(), 'skep-laptop-'))
      laptop = new Laptop(cluster.hosts.outside, directory)
      await cluster.hosts.host(1).docker.ok(`load -i ${buildBaseImage(directory)}`)

      const backend = `#!/bin/sh\nGIT_PROJECT_ROOT=${directory}/www GIT_HTTP_EXPORT_ALL=1 exec git http-backend`
      laptop.write('www/cgi-bin/git', backend, 0o755)
      laptop.write('httpd.conf', '/cgi-bin:USER:TOKEN\n')
      const flags = ['-f', '-p', '8080', '-h', join(directory, 'www'), '-c', join(directory, 'httpd.conf')]
      cluster.hosts.outside.spawn('Git server', 'busybox', ['httpd', ...flags])
      await run('git init -q --bare www/shop.git; git init -q -b main shop')
      laptop.write('shop/compose.yaml', shopFile('build: .'))
      await pushVersion('one')
      await run('cd shop; skep deploy')

      const job = fileOf(page, 'push/compose.yaml')
        .replace(/ *RUN apk .*\n/, '')
        .replace('https://git.example.org', `http://${gitServer}:8080/cgi-bin/git`)
        // Until the last test, a scheduled run would get in the way.
        .replace('*/5 * * * *', '@yearly')
      laptop.write('push/compose.yaml', job)
      laptop.write('push/deploy.sh', fileOf(page, 'push/deploy.sh'))
      publishDownload(join(directory, 'push'))
      const [{ text }] = commandsOf(page, 'skep user add push')
      await run(`cd push; ${text.replace('git.example.org', gitServer)}`)
    })
    after(() => cluster?.stop())

    test("a push is built and deployed in the user's name, and only once", async () => {
      await pushVersion('two')
      await runJob()
      assert.equal(await readVersion(), 'two')
      assert.match(await run('skep history shop'), /\(now\).* push\b/)

      const records = await run('skep audit --user push --format json')
      await runJob()
      assert.equal(await run('skep audit --user push --format json'), records)
      await run('skep status')
    })

    test('a failed build stays a problem', async () => {
      await pushVersion('three', 'COPY missing /')
      for (let runs = 0; runs < 2; runs++) assert.match(await runJob(1), /docker build failed/)
      assert.match(await run('skep status', 1), /^! .*push_deploy/m)
      assert.match(await run('cd push; skep logs deploy'), /docker build failed/)
    })

    test('a failed release stays a problem, and is not deployed again', async () => {
      await pushVersion('four', 'CMD false')
      await runJob(2)
      assert.doesNotMatch(await runJob(), /shop/)
      assert.match(await run('skep status', 1), /^! deployment \d+ of shop/m)
      await eventually('the old release', async () => (await readVersion()) === 'two')
    })

    test('a push cannot mount the host', async () => {
      const container = await findContainer()
      await push('escape', { 'compose.yaml': shopFile('build: .\n    volumes: [/etc:/host]') })
      assert.match(await runJob(1), /\/etc/)
      assert.equal(await findContainer(), container)
    })

    test('the schedule deploys a project without builds, and without the socket', async (t) => {
      const host = cluster.hosts.host(1)
      const registry = await Registry.start({ inNetwork: host.wrap })
      t.after(() => registry.stop())
      const image = `${registry.host}/shop:five`
      await pushVersion('five')
      await run(`docker build -t ${image} shop; docker push ${image}`)
      await push('registry', { 'compose.yaml': shopFile(`image: ${image}`) })
      await run(
        `cd push; sed -i 's|, /var/run/docker.sock:[^]]*||; s|@yearly|* * * * *|' compose.yaml; skep deploy -d`,
      )
      await eventually('the new release', async () => (await readVersion()) === 'five')
      await eventually('all problems to end', () => run('skep status'))
      assert.doesNotMatch(await run('docker service inspect -f {{.Spec}} push_deploy'), /docker.sock/)
    })
  },
)
