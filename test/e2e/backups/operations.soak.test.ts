// The long work of a swarm with PostgreSQL and uploads, started by each kind of client.
import assert from 'node:assert/strict'
import { after, before, suite } from 'node:test'
import { TestBrowser } from '../../lib/clients/browser.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { eventually } from '../../lib/eventually.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { needs } from '../../lib/needs.js'
import { inSteps } from '../../lib/steps.js'
import { clients, withClient } from '../api/sdks/clients.js'
import { pageSteps } from '../dashboard/page-steps.js'
import { openShop, upload } from '../team/ledger-shop.js'

const skip = needs('cli', 'engine', 'nftables', 'conda', 'apt', 'packages', 'chromium')

suite('operations on real hosts', { skip }, () => {
  const lab = new BackupLab()
  const step = inSteps((work) => work())
  before(() => openShop(lab, 2))
  after(() => lab.stop())

  const readHosts = async () => [
    (await lab.task('shop_db')).host.number,
    (await lab.task('shop_app')).host.number,
  ]
  const makeMistake = () =>
    lab.inTask('shop_app', `rm /uploads/*; psql -qc 'delete from documents'; ${upload('mistake')}`)
  const untilIdle = () =>
    eventually('the end of all operations', async () => !/ running /.test(await lab.run('skep operation ls')))

  async function assertRestored(): Promise<void> {
    await untilIdle()
    const rows = `psql -Atc "select string_agg(name, ' ' order by name) from documents"`
    assert.equal(await eventually('the shop', () => lab.inTask('shop_app', rows)), 'contract invoice')
    assert.equal(await lab.inTask('shop_app', 'echo $(ls /uploads)'), 'contract invoice')
  }

  step('a generated client drains a node with its data, and restores a set', async () => {
    await lab.run('skep backup now shop')
    const [number = 0] = await readHosts()
    await withClient(
      clients.find(({ name }) => name === 'typescript') ?? assert.fail(),
      async (directory) => {
        const program = `SKEP_URL=http://${lab.laptop.manager}:2375 ${process.execPath} ${directory}/operations.js`
        assert.equal(
          await lab.run(`${program} drain node-${number}`),
          `done: No task runs on node-${number}\n`,
        )
        assert.deepEqual(await readHosts(), [3 - number, 3 - number])
        await lab.run(`docker node update --availability active node-${number}`)
        await makeMistake()
        assert.match(await lab.run(`${program} restore shop`), /^done: All parts are restored/)
      },
    )
    await assertRestored()
  })

  step('the dashboard restores a set', async (t) => {
    await makeMistake()
    const { ui, url, origin } = await startUi(lab.cluster.node(1).skepd.host)
    t.after(() => ui.signal('SIGKILL'))
    const browser = await TestBrowser.start()
    t.after(() => browser.stop())
    const { press, shows, confirm, dialog } = pageSteps(browser.page)
    await browser.page.goto(url)
    await shows('shop')
    await browser.page.goto(`${origin}/ui/stacks/shop`)
    await press('Restore all…')
    await shows('Replaces shop_data', dialog)
    assert.deepEqual(await browser.review('build/dashboard/restore-set'), [])
    await confirm('Replaces shop_uploads')
    await shows(/restore-set.*Copying and verifying/)
    assert.deepEqual(await browser.review('build/dashboard/running-operations'), [])
    await assertRestored()
  })

  step('a drain goes on after its command was killed', async () => {
    if ((await readHosts()).includes(2)) await lab.run('skep drain --move-data --wait node-2')
    await lab.run(`docker node update --availability active node-2
      skep drain --move-data node-1 >drain.log &
      until skep operation ls | grep -q ' drain .* running '; do kill -0 $! || exit; done
      pkill -KILL -P $!; kill -KILL $!; ! grep 'being drained' drain.log`)
    await assertRestored()
    assert.deepEqual(await readHosts(), [2, 2])
    assert.match(await lab.run('docker node ls'), /node-1 +Ready +Drain/)
  })

  step("the status names the one command that brings a lost server's stack back", async (t) => {
    await lab.run('docker node update --availability active node-1 && skep backup now shop')
    assert.match(await lab.run('skep host rm --lost --yes node-2', 1), /node-2 still responds/)
    await makeMistake()
    await lab.hosts.host(2).losePower()
    const advice = await eventually(
      'the advice',
      async () => /skep host rm --lost \S+/.exec((await lab.laptop.run('skep status')).stdout)?.[0],
    )
    assert.match(
      await lab.run('skep host rm --yes node-2', 1),
      /has the only copy.*skep host rm --lost node-2/,
    )
    const output = await lab.run(`${advice} --yes`)
    t.diagnostic(output)
    assert.match(output, /shop_db.1 gets shop_data from the backup of [^]*node-2 is no longer in the swarm/)
    await assertRestored()
    assert.doesNotMatch(await lab.run('docker node ls'), /node-2/)
    await eventually('a green status', () => lab.run('skep status'))
  })
})
