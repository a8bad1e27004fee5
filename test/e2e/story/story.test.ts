// The life of one swarm of real hosts, with every feature on. Each step goes on where the last one ended.
import assert from 'node:assert/strict'
import { after, before, suite } from 'node:test'
import { createWritesTable, SqlWriter, sqlWriterPath } from '../../lib/clients/sql-writer.js'
import { eventually } from '../../lib/eventually.js'
import { clientAddress } from '../../lib/labs/site-bed.js'
import { cutPower } from '../../lib/labs/two-servers.js'
import { needs } from '../../lib/needs.js'
import { startCapture } from '../../lib/network/capture.js'
import { inSteps } from '../../lib/steps.js'
import { deployShop, upload } from '../team/ledger-shop.js'
import { StoryLab } from './story-lab.js'

const skip = needs('cli', 'engine', 'nftables', 'wireguard', 'apt', 'conda', 'go', 'dnsmasq')

/** Texts that travel between the hosts: a secret, a message between tasks, a row, and a request behind the HTTPS proxy. */
const markers = ['marker-secret', 'marker-peer', 'marker-row', 'marker-page']

const stackFile = `version: '3.8'
services:
  echo:
    image: whoami
    hostname: '{{.Node.Hostname}}'
    ports: ['8080:80']
    secrets: [token]
    deploy: { mode: global }
  stranger:
    image: whoami
    networks: [apart]
networks: { apart: }
secrets: { token: { file: token } }
`

/** Adds a site to the shop, and keeps the database on the hosts that can lose their power. */
const overrideFile = `services:
  db:
    healthcheck: &seldom { interval: 1m, start_period: 5m, start_interval: 1s }
    deploy: { placement: { constraints: [node.hostname != node-1] } }
  app:
    healthcheck: *seldom
    deploy: { placement: { constraints: [node.hostname == node-1] } }
  web:
    image: site
    command: \${COMMAND:-site}
    environment: { NAME: '\${RELEASE:-first}' }
    deploy:
      replicas: 2
      update_config: { monitor: 2s }
      labels: { skep.http: 'shop.test:8080' }
`

const standbyFile = 'services: { db: { deploy: { labels: { skep.standby: postgres } } } }'
const files = '-f compose.yaml -f compose.override.yaml -f standby.yaml'
const page = 'https://shop.test/marker-page'
const listDocuments = `select string_agg(name, ' ' order by name) from documents`

suite('the story of a swarm', { skip }, () => {
  const lab = new StoryLab()
  const step = inSteps((work) => lab.describingFailure(work))
  let endCapture: () => Promise<readonly string[]>

  const listReleases = (replies: readonly string[]) => new Set(replies.map((reply) => reply.split(' /')[0]))
  const served = (release: string) => `${release} ${clientAddress} https`

  async function assertDocuments(expected: string, stack = 'shop'): Promise<void> {
    assert.equal(await eventually('the database', () => lab.sql(listDocuments, stack)), expected)
    assert.equal(await lab.inTask(`${stack}_app`, 'echo $(ls /uploads)'), expected)
  }

  before(() => lab.start())
  after(() => lab.stop())

  step("Docker's CLI forms a swarm, and deploys a stack whose port answers on each host", async () => {
    endCapture = await startCapture(lab.hosts.outside, markers)
    await lab.cluster.form(3)
    lab.laptop.write('stack.yaml', stackFile)
    lab.laptop.write('token', 'marker-secret')
    await lab.run('docker stack deploy --resolve-image never -c stack.yaml tools')
    for (const { address } of lab.hosts.all)
      await eventually(`each task to answer through ${address}`, async () => {
        const replies = await Promise.all([1, 2, 3].map(() => lab.hosts.outside.ask(address, 8080)))
        return lab.cluster.nodes.every(({ name }) => replies.includes(`${name} ${clientAddress}`))
      })
    assert.equal(await lab.inTask('tools_echo', 'cat /run/secrets/token'), 'marker-secret')
  })

  step('a task resolves its peers and the world, but no service of another network', async () => {
    const resolve = async (name: string) =>
      (await lab.inTask('tools_echo', `nslookup -type=a ${name} || true`)).match(
        /(?<=^Address: )[\d.]+$/gm,
      ) ?? []
    await lab.task('tools_stranger')
    const peers = await resolve('tasks.echo')
    const names = await lab.inTask('tools_echo', `for peer in ${peers.join(' ')}; do nc $peer 80; done`)
    assert.deepEqual(names.match(/^node-\d/gm)?.toSorted(), ['node-1', 'node-2', 'node-3'])
    assert.match(await lab.inTask('tools_echo', 'nc echo 80'), /^node-\d /)
    assert.equal((await resolve('shop.test')).length, 3)
    assert.deepEqual(await resolve('tools_stranger'), [])
    await lab.inTask('tools_echo', `for peer in ${peers.join(' ')}; do echo marker-peer | nc $peer 80; done`)
    await lab.run('docker stack rm tools')
  })

  step('a label gives a Compose project HTTPS through each host', async () => {
    await Promise.all([lab.turnOnHttps(), lab.follow('skep backup target')])
    lab.laptop.write('compose.override.yaml', overrideFile)
    await deployShop(lab)
    for (const number of [1, 2, 3])
      assert.equal(await lab.run(`${lab.curl(number)} ${page}`), `${served('first')} /marker-page 0\n`)
    const redirect = await lab.run(`${lab.curl(1)} -o /dev/null -w '%{redirect_url}' http://shop.test/cart`)
    assert.equal(redirect, 'https://shop.test/cart')
  })

  step('an update loses no request', async () => {
    const replies = await lab.postDuring(page, () => lab.run('RELEASE=second skep deploy'))
    assert.deepEqual(listReleases(replies), new Set([served('first'), served('second')]))
  })

  step('a release that crashes is rolled back, and loses no request', async () => {
    const replies = await lab.postDuring(page, async () => {
      assert.match(await lab.run('RELEASE=third COMMAND=false skep deploy', 2), /rolled back/)
    })
    assert.deepEqual(listReleases(replies), new Set([served('second')]))
    assert.match(
      await lab.run('docker service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Env}} shop_web'),
      /NAME=second/,
    )
  })

  step('a label gives the database a standby', async () => {
    lab.laptop.write('standby.yaml', standbyFile)
    await lab.run(`RELEASE=second skep deploy ${files}`)
    await lab.untilProtected()
    await lab.inTask('shop_app', upload('marker-row'))
  })

  step('a restore brings back the rows and the uploads of a backup', async () => {
    await lab.run('skep backup now shop')
    await lab.inTask('shop_app', `rm /uploads/*; psql -qc 'delete from documents'; ${upload('mistake')}`)
    await lab.run('skep volume restore shop')
    const [, id] = /^(\w+) +restore-set .* done /m.exec(await lab.run('skep operation ls')) ?? assert.fail()
    assert.match(await lab.run(`skep operation watch ${id}`), /All parts are restored/)
    await assertDocuments('contract invoice marker-row')
  })

  step('a copy has the data of the backup, asks for a password, and sends nothing out', async () => {
    // The backup after the restore may still be saving the uploads.
    await eventually('the end of all backups', () => lab.areBackupsIdle())
    await lab.inTask('shop_app', upload('unsaved'))
    const output = await lab.run(`skep deploy ${files} -p staging --from shop`)
    await assertDocuments('contract invoice marker-row', 'staging')

    const [, password] = /the password (\w+)/.exec(output) ?? assert.fail(output)
    const visit = `${lab.curl(2)} -o /dev/null -w '%{http_code}' https://staging.shop.test`
    assert.equal(await lab.run(visit), '401')
    assert.equal(await lab.run(`${visit} -u staging:${password}`), '200')

    const callOut = (stack: string) =>
      lab.inTask(
        `${stack}_web`,
        `timeout 2 nslookup from-${stack}.test >/dev/null 2>&1 &
        nc -w 2 ${clientAddress} 9000 -e true 2>/dev/null && echo reached; wait`,
      )
    assert.equal(await callOut('staging'), '')
    await eventually('the original to call out', async () => {
      return (await callOut('shop')) === 'reached' && lab.readQueries().includes('from-shop')
    })
    assert.doesNotMatch(lab.readQueries(), /from-staging/)

    await lab.sql('delete from documents', 'staging')
    await lab.run('skep down staging --volumes --yes')
    await assertDocuments('contract invoice marker-row unsaved')
  })

  step('a drill passes a good backup, and fails one whose upload is garbled', async () => {
    await lab.run('skep backup drill shop')
    await lab.inTask('shop_app', 'truncate -s 3 /uploads/contract')
    await lab.run('skep backup now shop')
    assert.match(await lab.run('skep backup drill shop', 1), /contract: FAILED/)
    const status = await lab.run('skep status', 1)
    assert.match(status, /the backups of shop have failed their drill/)
    // The hosts' own addresses in the shop's network are no clash.
    assert.doesNotMatch(status, /overlaps/)
    for (const { docker } of lab.hosts.all) assert.doesNotMatch(await docker.ok('volume ls'), /drill|staging/)
  })

  step("after a power cut of the primary's host, the standby has every acknowledged write", async () => {
    const primary = await lab.untilProtected()
    await lab.sql(createWritesTable)
    // This writer still reaches the primary after the host's link is cut, and must then get no acknowledgement.
    const [container = assert.fail('no primary')] = await primary.host.containersOf('shop_db')
    const enter = ['--target', await primary.host.pidOf(container), '--net', sqlWriterPath()]
    const writer = new SqlWriter(
      (flags) => primary.host.wrap('nsenter', ...enter, ...flags),
      'postgres://postgres:secret@127.0.0.1/postgres?sslmode=disable',
      { pauseMs: 2, timeoutMs: 60_000 },
    )
    await eventually('some commits', () => writer.commits.length >= 20)
    const mend = cutPower(primary)
    await writer.ended

    await eventually('a write', () =>
      lab.sql('insert into writes values (0) on conflict do nothing; select 1'),
    )
    const ids = writer.commits.map(({ id }) => id).join()
    assert.equal(await lab.sql(`select unnest('{${ids}}'::bigint[]) except select id from writes`), '')
    await eventually('the site', () => lab.run(`${lab.curl(1)} -f -m 2 ${page}`))

    await mend()
    assert.notEqual((await lab.untilProtected()).host, primary.host)
  })

  step('nothing has crossed the wire in clear text, but it does without encryption', async () => {
    assert.deepEqual(await endCapture(), ['WireGuard'])
    await lab.run('skep label skep.encrypt=off')
    const endControl = await startCapture(lab.hosts.outside, markers)
    await eventually('the database', () => lab.sql(listDocuments))
    assert.ok((await endControl()).includes('marker-row'))
  })
})
