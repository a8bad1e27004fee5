import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BackupState } from '../../../src/routes/schema/backups.js'
import type { DrillState } from '../../../src/routes/schema/drills.js'
import type { UsageHistory } from '../../../src/routes/schema/usage.js'
import { TestBrowser } from '../../lib/clients/browser.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

const emptyHistory: UsageHistory = {
  start: '2027-01-08T03:00:00Z',
  stepSeconds: 60,
  nanoCpus: [],
  memoryBytes: [],
  diskBytes: [],
  requests: [],
  errors: [],
  services: [],
  marks: [],
  warnings: [],
}

test('the dashboard claims only what it knows', { skip: needs('cli', 'chromium') }, async (t) => {
  const cluster = await TestCluster.start(3)
  t.after(() => cluster.stop())
  await cluster.form(3)
  const { docker, skepd } = cluster.node(1)
  const create = async (flags: string) =>
    (await docker.ok(`service create -d --no-resolve-image ${flags} nginx`)).trim()
  const inShop = '-l com.docker.stack.namespace=shop'
  const agent = await create(`--name shop_agent ${inShop} --mode global`)
  await create(`--name shop_web ${inShop} -l skep.http=shop.test:80 --replicas 0`)

  const { ui, url, origin } = await startUi(skepd.host)
  t.after(() => ui.signal('SIGKILL'))
  const browser = await TestBrowser.start()
  t.after(() => browser.stop())
  const { page } = browser
  const [main, dialog] = [page.locator('main'), page.getByRole('dialog')]
  const shows = (hasText: string | RegExp, where = main) => where.filter({ hasText }).first().waitFor()
  const open = (path: string) => page.goto(`${origin}/ui${path}`)
  const press = (name: string, where = main) =>
    where.getByRole('button', { name, exact: true }).first().click()
  await page.goto(url)

  await t.test('a stack whose site is stopped is not green', async () => {
    const card = page.locator('.cards li', { hasText: 'shop.test' })
    // This swarm has no proxy.
    await press('Acknowledge')
    await press('Acknowledge', dialog)
    await shows(/partly stopped.*shop\.test stopped/, card)
    assert.equal(await card.locator('.head .ok').count(), 0)
    await shows('node node-3 joined')
  })

  await t.test('a list that is loading does not claim to be empty', async () => {
    for (const [held, paths] of [
      ['**/events?*', ['', '/changes', `/services/${agent}`]],
      ['**/skep/v1/status', ['', '/sites']],
    ] as const) {
      await page.route(held, () => undefined)
      for (const path of paths) {
        await open(path)
        await shows('Loading…')
        assert.doesNotMatch(await main.innerText(), /No change|Nothing is deployed|There are no sites/)
      }
      await page.unrouteAll()
    }
    await open('/changes?filter=nonsense')
    await shows('Nothing matches the filter.')
  })

  await t.test('a cron job runs now, and lists its runs with their logs', async () => {
    const labels = '--container-label skep.sim.exit=3@200ms --container-label skep.sim.log=hello@50ms'
    const job = await create(`--name report --mode replicated-job -l skep.cron=@yearly ${labels}`)
    const runs = page.getByRole('table', { name: 'Recent runs' })
    await open(`/services/${job}`)
    await shows('No run has been recorded yet.')
    await press('Run now')
    await press('Run', dialog)
    await shows(/#1.*failed.*exited with code 3/, runs)
    await press('Logs', runs)
    await shows('hello', page.getByRole('log'))

    // The problem on the first page has the button too.
    await docker.ok('service update -d --container-label-rm skep.sim.exit report')
    await open('')
    await press('Run now')
    await press('Run', dialog)
    await shows('report is starting.', page.locator('.notice'))
    await open(`/services/${job}`)
    await shows('Current run')
    await press('Run now')
    await shows(/Run 2 is still in progress.*run --replace report/, dialog)
    await press('Stop it and run again', dialog)
    await shows(/#3.*running.*#2.*replaced.*#1.*failed/, runs)
    assert.deepEqual(await browser.review('build/dashboard/cron-job'), [])
    await docker.ok('service rm report')
  })

  await t.test('the backups show when each stack was proven, and why a drill has failed', async () => {
    const [endedAt, backupAt] = ['2027-01-03T05:01:24Z', '2027-01-03T03:00:00Z']
    const lastSuccess = { endedAt, backupAt, restoreMs: 84_000, warnings: [] }
    const error = 'the skep.drill.check of shop_db ended with code 1'
    const failure = { endedAt, error, lastLines: ['the ledger adds up to 42'] }
    const drills: readonly DrillState[] = [
      {
        stackName: 'blog',
        checks: ['blog_db'],
        activity: 'idle',
        lastSuccess,
        nextRunAt: '2999-01-01T00:00:00Z',
      },
      { stackName: 'shop', checks: ['shop_db'], activity: 'idle', lastSuccess, failure },
      { stackName: 'wiki', checks: [], activity: 'idle' },
    ]
    const status = (await skepd.request('GET', '/skep/v1/status')).json() as object
    await page.route('**/skep/v1/status', (route) => route.fulfill({ json: { ...status, drills } }))
    await open('/backups')
    await shows(/Drills.*blog.*backup of.*1 min.*proven.*shop.*failed.*adds up to 42.*wiki.*never.*no check/)
    assert.deepEqual(await browser.review('build/dashboard/drills'), [])
    await open('/stacks/shop')
    await press('Drill now')
    await shows(/sealed copy of shop.*skep backup drill shop/, dialog)
    await page.unrouteAll({ behavior: 'wait' })
  })

  await t.test('a backup lists its runs, and the first page leads to one that failed', async () => {
    // Simulated engines make no backups.
    const [startedAt, endedAt] = ['2027-01-08T03:00:00Z', '2027-01-08T03:00:41Z']
    const backup: BackupState = {
      name: 'shop_db.1',
      volumes: ['shop_data'],
      lost: [],
      saved: [],
      hostname: 'node-1',
      schedule: '@daily',
      nextRunAt: endedAt,
      activity: 'idle',
      doneBytes: 0,
      totalBytes: 0,
      problem: '',
      runs: [{ result: 'failed', startedAt, endedAt, error: 'the bucket is full', lastLines: ['no space'] }],
    }
    const json = { target: '/backups', backups: [backup, { ...backup, name: '(swarm)', volumes: [] }] }
    await page.route('**/skep/v1/backups', (route) => route.fulfill({ json }))
    for (const name of ['(swarm)', 'shop_db.1']) {
      await open('/backups')
      await page.getByRole('link', { name }).click()
      await shows(/Recent runs.*41 s.*failed the bucket is full.*no space/)
    }

    const mark = { at: endedAt, ongoing: false, count: 1, text: 'it happened', serviceName: 'shop_db' }
    const marks = [
      { ...mark, kind: 'deployment', text: 'it was deployed' },
      { ...mark, kind: 'problem', problemKind: 'backup' },
    ]
    await page.route('**/skep/v1/usage/history?*', (route) =>
      route.fulfill({ json: { ...emptyHistory, marks } }),
    )
    await open('')
    await main.getByRole('link', { name: '1 failure or restart' }).click()
    await main.getByRole('link', { name: 'Recent runs' }).click()
    await shows(/Backups of shop_db\.1.*no space/)
    await page.unrouteAll({ behavior: 'wait' })
  })

  await t.test('a script keeps its lines, and changes have their exact time', async () => {
    const TaskTemplate = { ContainerSpec: { Image: 'nginx', Command: ['sh', '-c', 'cd /\n  ls\u202e'] } }
    const body = { Name: 'script', TaskTemplate, Mode: { Replicated: { Replicas: 0 } } }
    const { ID } = (await skepd.request('POST', '/services/create', { body })).json() as { ID: string }
    await open(`/services/${ID}`)
    assert.equal(await page.locator('.facts code').innerText(), "sh -c 'cd /\n  ls\\u202e'")
    for (const path of ['/changes', '/audit']) {
      await open(path)
      assert.match(await main.locator('time').first().innerText(), /^\w+ \d+, \d\d:\d\d:\d\d$/)
    }
    await docker.ok('service rm script')
  })

  await t.test('a malformed address or time throws no error', async () => {
    for (const page of ['backups', 'stacks', 'services', 'nodes', 'networks']) {
      await open(`/${page}/%E0%A4`)
      await shows(/%E0%A4|no such|does not exist/i)
    }
    await open('/logs?stack=shop&at=never&since=%2B275760-09-13T00:00:00Z')
    await shows(/since.* must be a time/)
    await page.getByLabel('From').fill('20270-01-04T03:00')
    assert.deepEqual(
      browser.errors.filter((error) => !error.includes('status of 4')),
      [],
    )
  })

  await t.test('a click on a graph does not open the logs of a service that has none', async () => {
    const used = { peakNanoCpus: 1, peakMemoryBytes: 1, requests: 0, errors: 0 }
    const services = ['proxy', 'web'].map((name) => ({ serviceId: name, serviceName: name, ...used }))
    await page.route('**/skep/v1/usage/history?*', async (route) =>
      route.fulfill({ json: { ...emptyHistory, nanoCpus: [1], services } }),
    )
    await page.route('**/skep/v1/logs?*', (route) => route.fulfill({ body: '{"end":"complete"}\n' }))
    await open('/history')
    await page.locator('.chart', { hasText: 'CPUs' }).locator('.plot').click()
    await shows(/proxy was the busiest service at .*, but it has no log of that time. · Logs of web/)
    await page.unrouteAll({ behavior: 'wait' })
  })

  await t.test('a task on a dead node does not count as running', async () => {
    await open(`/services/${agent}`)
    await cluster.takeDown(3)
    await shows('node-3 is down', page.locator('.sentence'))
    await shows('node down', page.getByRole('row', { name: 'node-3' }))
    await open('/services')
    await page.getByRole('img', { name: /^(?=.*2 running)(?=.*1 waiting)/ }).waitFor()
  })

  await t.test('without a leader, no node looks ready, and the tab says why', async () => {
    await open('/nodes')
    await shows('ready')
    await cluster.node(2).skepd.kill()
    await shows(/no leader.*last known/, page.locator('.sentence'))
    assert.equal(await page.title(), 'No leader · Skep')
    assert.doesNotMatch(await main.getByRole('table').innerText(), /ready|leader/)
    await page.getByRole('link', { name: 'Overview' }).click()
    const changes = page.getByRole('region', { name: 'Last changes' })
    await changes.locator('.error, .timeline').waitFor()
    await cluster.node(2).skepd.restart()
    await shows('is down', changes.locator('.timeline'))
    await shows('managers 2 of 3', page.locator('.sentence'))
  })

  await t.test('without its daemon, the tab does not look calm', async () => {
    await skepd.kill()
    await eventually('the title to change', async () => (await page.title()) === 'No connection · Skep')
  })
})
