// What the dashboard says while clocks are wrong, and while daemons die and return.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Page } from 'playwright-core'
import type { UsageHistory } from '../../../src/routes/schema/usage.js'
import { TestBrowser } from '../../lib/clients/browser.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

const minuteMs = 60_000
const clock = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' })

const shows = (page: Page, selector: string, hasText: string | RegExp) =>
  page.locator(selector, { hasText }).first().waitFor()

test('the dashboard stays true', { skip: needs('cli', 'chromium') }, async (t) => {
  const cluster = await TestCluster.swarm(3, { managers: 3 })
  t.after(() => cluster.stop())
  const manager = cluster.node(1)
  const { docker, skepd } = manager
  async function run(line: string): Promise<void> {
    const { code, stderr } = await skep(manager, line.split(' '))
    assert.equal(code, 0, stderr)
  }
  async function create(Name: string, Labels: object, more: object = {}, TaskTemplate: object = {}) {
    const body = {
      Name,
      TaskTemplate: { ContainerSpec: { Image: 'nginx', Labels }, ...TaskTemplate },
      ...more,
    }
    return ((await skepd.request('POST', '/services/create', { body })).json() as { ID: string }).ID
  }
  const agent = await create(
    'agent',
    { 'skep.sim.log': 'timeout \u001b[31mred\u001b[0m@500ms' },
    { Mode: { Global: {} } },
  )

  const browser = await TestBrowser.start()
  t.after(() => browser.stop())
  /** Opens a window of its own, with its own `skep ui`. */
  async function visit(host: string, env = {}) {
    const { ui, url, origin } = await startUi(host, ['--no-browser'], env)
    t.after(() => ui.signal('SIGKILL'))
    const page = await browser.openWindow()
    await page.goto(url)
    await shows(page, 'main', 'Capacity')
    return { page, open: (path: string) => page.goto(`${origin}/ui${path}`) }
  }
  const { page, open } = await visit(skepd.host)

  await t.test("the browser's clock decides nothing", async () => {
    const wrong = await visit(skepd.host)
    for (const [at, aheadMs] of [minuteMs, -2 * minuteMs, 3000 * minuteMs].entries()) {
      await wrong.page.clock.setSystemTime(Date.now() + aheadMs)
      await skepd.request('POST', '/configs/create', { body: { Name: `config-${at}`, Data: 'eA==' } })
      for (const path of at === 0 ? ['', '/changes'] : ['/changes']) {
        await wrong.open(path)
        await shows(wrong.page, '.timeline', `config config-${at} created`)
      }
    }
    await wrong.open('/objects')
    await shows(wrong.page, 'tr:has-text("config-2")', /just now|\d+ (s|min) ago/)
    await wrong.open('/history')
    await shows(wrong.page, '.timeline', 'agent was created')
    await wrong.open(`/services/${agent}`)
    await shows(wrong.page, '.timeline', 'Revision 1')
    await wrong.page.close()
  })

  await t.test('a search matches the visible text of a coloured line', async () => {
    await eventually('a line', async () => (await skep(manager, ['logs', 'agent'])).stdout.includes('red'))
    const { stdout } = await skep(manager, ['logs', '--search', 'timeout red', '-n1', 'agent'])
    assert.match(stdout, /\| timeout red\n$/)
    await open('/logs?service=agent&text=timeout+red')
    await shows(page, 'mark', 'timeout red')
  })

  await t.test('the history has a row for each cause of a crash', async () => {
    const once = {
      RestartPolicy: { Condition: 'none' },
      Placement: { Constraints: ['node.hostname==node-1'] },
    }
    const id = await create('api', { 'skep.sim.exit': '3@100ms' }, {}, once)
    const awaitCrashes = (count: number) =>
      eventually('a crash', async () => {
        const { marks } = (await skepd.request('GET', '/skep/v1/usage/history')).json() as UsageHistory
        return marks.reduce((sum, mark) => sum + (mark.kind === 'crash' ? mark.count : 0), 0) >= count
      })
    await awaitCrashes(1)
    const move = '--constraint-rm node.hostname==node-1 --constraint-add node.hostname==node-2'
    await docker.ok(`service update -d ${move} --container-label-add skep.sim.exit=137@100ms api`)
    await awaitCrashes(2)
    await open('/history')
    await shows(page, '.timeline', /code 137 on node-2.*code 3 on node-1/)
    assert.doesNotMatch(await page.locator('.timeline').innerText(), /2 times/)
    await skepd.request('DELETE', `/services/${id}`)
  })

  await t.test('a graph does not show an old value as the current one', async (subtest) => {
    subtest.after(() => page.unrouteAll({ behavior: 'wait' }))
    const history = (await skepd.request('GET', '/skep/v1/usage/history')).json() as UsageHistory
    const json = { ...history, stepSeconds: 60, memoryBytes: [1024, null, null], nanoCpus: [0, 1e9, null] }
    await page.route('**/skep/v1/usage/history?*', (route) => route.fulfill({ json }))
    await open('/history')
    await shows(page, '.charts', /CPUs 1 .*Memory – /)
  })

  const logs = await visit(skepd.host)
  await logs.open(`/services/${agent}`)
  await logs.page.locator('main > header').getByRole('button', { name: 'Logs' }).click()
  await shows(logs.page, '.drawer .logs', 'timeout red')

  await t.test('an open Swarm page notices a dead manager, and says how old its findings are', async () => {
    await open('/swarm')
    await shows(page, 'main', '3 of 3 managers answer')
    await cluster.takeDown(3)
    await shows(page, 'main', /node-3unreachable.*Examined (just now|\d+ s ago).*2 of 3 managers answer/)
  })

  await t.test('live logs name a dead node', async () => {
    await shows(logs.page, '.drawer [role=status]', 'The lines from node-3 are missing')
  })

  await t.test("the history has the exact times of a node's absence", async () => {
    await cluster.node(3).skepd.restart()
    await eventually('node-3', async () => (await cluster.list()).includes('node-3 ready active reachable'))
    const { text } = await skepd.request('GET', `/events?since=1&until=${Date.now() / 1000}`)
    const findTime = (change: string) =>
      clock.format(Number(new RegExp(`${change}.*"time":(\\d+)`).exec(text)?.[1]) * 1000)
    const row = `${findTime('"state.new":"down"')}\\D*node node-3 is down until ${findTime('"state.old":"down"')}`
    await shows(page, 'tr:has-text("node-3")', /node-3reachable/)
    await open('/history')
    await shows(page, '.timeline li', new RegExp(row))
    await logs.page.locator('.drawer [role=status]', { hasText: 'missing' }).waitFor({ state: 'detached' })
  })

  await t.test('live logs resume after a restart of skepd, without repeating a line', async () => {
    const readRows = () =>
      logs.page
        .locator('.drawer .logs > div')
        .evaluateAll((rows: { innerHTML: string }[]) => rows.map((row) => row.innerHTML))
    const before = await readRows()
    await skepd.kill()
    try {
      await shows(logs.page, '.drawer', 'The log is interrupted')
    } finally {
      await skepd.restart()
    }
    const restartedAt = new Date().toISOString()
    const newest = logs.page.locator('.drawer time').last()
    await eventually('a new line', async () => ((await newest.getAttribute('datetime')) ?? '') > restartedAt)
    const after = await readRows()
    assert.equal(new Set(after).size, after.length)
    assert.ok(after.includes(before[0] ?? ''))
    assert.doesNotMatch(await logs.page.locator('.drawer').innerText(), /interrupted/)
    const restPixels = `(({ scrollHeight, scrollTop, clientHeight }) => scrollHeight - scrollTop - clientHeight)(
      document.querySelector('.drawer .logs'))`
    assert.ok(Number(await logs.page.evaluate(restPixels)) < 30, 'the newest line is in view')
  })

  const port = await reservePort()
  const credential = join(skepd.dir, 'vic')
  await run(`label skep.access.listen=:${port}`)
  await run(`user add vic --role view --output ${credential}`)
  const viewer = await visit(`tcp://${manager.address}:${port}`, {
    DOCKER_TLS_VERIFY: '1',
    DOCKER_CERT_PATH: credential,
  })

  await t.test('a viewer learns which advice needs another role', async () => {
    const gpu = { Placement: { Constraints: ['node.labels.gpu==yes'] } }
    const id = await create('render', {}, {}, gpu)
    const advice = 'Give node-1 the label gpu=yes'
    await open(`/services/${id}`)
    await shows(page, 'main', advice)
    assert.doesNotMatch(await page.locator('main').innerText(), /needs an? /)
    await viewer.open(`/services/${id}`)
    await shows(viewer.page, 'main', `${advice} (needs an administrator)`)
    await viewer.open('/backups')
    await shows(viewer.page, 'main', /backup target\. \(needs an administrator\)/)

    await docker.ok('service update -d --label-add skep.http=render.test:80 render')
    await viewer.open('')
    await shows(viewer.page, 'li:has-text("no proxy") .remedy', /\(needs an administrator\).*http on/)
    await shows(viewer.page, '.remedy', /See what it waits for\.skep /)
    await skepd.request('DELETE', `/services/${id}`)
  })

  await t.test('a reload without a quorum gives the reason and the missing managers', async () => {
    await Promise.all([2, 3].map((number) => cluster.node(number).skepd.kill()))
    await shows(logs.page, '.drawer', 'No new lines arrive while the swarm has no leader.')
    await logs.page.close()
    await eventually('the leader to go', async () => (await docker.run(['node', 'ls'])).code !== 0)
    await Promise.all([page.reload(), viewer.page.reload()])
    await shows(viewer.page, 'main', /does not have a leader.*Check node-2, node-3\./)
    assert.doesNotMatch(await viewer.page.locator('body').innerText(), /rpc error/)
    await shows(page, 'main', /has no leader.*check node-2, node-3/)
  })

  await t.test('both pages continue with a quorum, and the history names both managers', async () => {
    await cluster.node(2).skepd.restart()
    await shows(viewer.page, 'nav', 'vic')
    await shows(viewer.page, 'main', 'Capacity')
    await open('/history')
    await shows(
      page,
      '.timeline',
      /node-1 finds no leader, and cannot reach node-2, node-3 until \d\d:\d\d:\d\d/,
    )
  })

  await t.test('a reload as a removed user gives the reason', async () => {
    await run('user rm vic')
    await viewer.page.reload()
    await shows(viewer.page, 'main', /This browser has no access.*credential of vic was removed/)
  })
})
