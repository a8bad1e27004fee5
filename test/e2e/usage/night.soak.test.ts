import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdirSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { test } from 'node:test'
import type { UsageHistory } from '../../../src/routes/schema/usage.js'
import { TestBrowser } from '../../lib/clients/browser.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { failedCheckouts, NightLab } from './night-lab.js'

/** With `SKEP_TEST_HOLD=1`, the swarm stays behind this socket until somebody interrupts the test. */
const heldSocket = 'build/night.sock'
const skip = needs('cli', 'engine', 'nftables', 'conda', 'go', 'apt', 'chromium')

function assertNear(time: string | number, expectedMs: number, minutes: number): void {
  const [found, expected] = [new Date(time), new Date(expectedMs)]
  const isNear = Math.abs(found.getTime() - expectedMs) <= minutes * 60_000
  assert.ok(isNear, `${found.toISOString()} is not near ${expected.toISOString()}`)
}

function findPeak(history: UsageHistory, metric: 'memoryBytes' | 'errors') {
  const values = history[metric].map(Number)
  const amount = Math.max(...values)
  const step = values.lastIndexOf(amount)
  return {
    amount,
    share: (step + 0.5) / values.length,
    atMs: Date.parse(history.start) + step * history.stepSeconds * 1000,
  }
}

test('the morning after a night with five troubles', { skip }, async (t) => {
  const lab = await NightLab.start((stop) => t.after(stop))
  const night = await lab.stage()
  const { skepd } = lab.cluster.node(2)

  await t.test('each manager knows the time and the cause of each trouble, and names it once', async () => {
    const expected = [
      [night.burst, /^150 of \d+ requests to shop_web failed$/],
      [night.kill, /^shop_worker exited with code 137 on node-2: out of memory \(limit 48 MiB\)$/],
      [night.cron, /^shop_report exited with code 3 on node-3$/],
      [night.backup, /the backup of shop_db\.1 failed: .*skep\.backup\.before ended with code 1/],
      [night.reboot, /^node node-1 rebooted$/],
      [night.reboot, /^node-[23] took over as the leader from node-1, which had stopped responding$/],
    ] as const
    for (const node of lab.cluster.nodes) {
      const { marks, warnings } = (
        await node.skepd.request('GET', '/skep/v1/usage/history')
      ).json() as UsageHistory
      assert.deepEqual(warnings, [])
      assert.doesNotMatch(JSON.stringify(marks.filter(({ kind }) => kind === 'crash')), /on node-1/)
      for (const [atMs, cause] of expected) {
        const found = marks.filter(({ text }) => cause.test(text))
        assert.equal(found.length, 1, `${cause.source} in ${JSON.stringify(marks, undefined, 1)}`)
        assertNear(found[0]?.at ?? 0, atMs, 5)
      }
    }
  })

  await t.test(
    'the graphs have the leak, the burst, and the evening of the host that has rebooted',
    async () => {
      const leak = findPeak(await lab.readHistory('name=shop_worker'), 'memoryBytes')
      assert.ok(leak.amount > 40 * 2 ** 20, `${leak.amount} bytes`)
      assertNear(leak.atMs, night.kill, 5)
      const site = await lab.readHistory('name=shop_web')
      assert.equal(site.services[0]?.errors, failedCheckouts)
      assertNear(findPeak(site, 'errors').atMs, night.burst, 5)
      const evening = await lab.readHistory(`node=node-1&until=${new Date(night.burst).toISOString()}`)
      assert.ok(evening.memoryBytes.some(Boolean) && evening.diskBytes.some(Boolean))
    },
  )

  await t.test('skep usage shows the night', async () => {
    const output = await lab.laptop.ok('skep usage --since 12h')
    t.diagnostic(output)
    assert.match(
      output,
      /^Errors .*█.*^shop_web .* 150$.*crash +shop_worker.*restart +node node-1 rebooted/ms,
    )
  })

  await t.test('the dashboard lists the troubles, and a click on the burst opens its logs', async () => {
    const browser = await TestBrowser.start()
    t.after(() => browser.stop())
    const { ui, url } = await startUi(skepd.host)
    t.after(() => ui.signal('SIGKILL'))
    const { page } = browser
    page.setDefaultTimeout(120_000)
    await page.goto(url)
    await page.getByRole('link', { name: 'History', exact: true }).click()
    await page
      .getByRole('list', { name: 'Events' })
      .filter({ hasText: /rebooted.*leader.*backup of shop_db.*code 3.*out of memory.*requests/ })
      .waitFor()
    assert.deepEqual(await browser.review('build/dashboard/Night'), [])

    const plot = page.locator('.chart', { hasText: 'Errors' }).locator('.plot')
    const { width } = (await plot.boundingBox()) ?? assert.fail()
    const { share } = findPeak(await lab.readHistory(), 'errors')
    await plot.click({ position: { x: share * width, y: 50 } })
    await eventually('the page of logs', () => page.url().includes('/ui/logs?service=shop_web&'))
    await page.getByText('the payment gateway refused our certificate').first().waitFor()

    await page.goBack()
    await page.getByRole('list', { name: 'Events' }).getByRole('link', { name: 'Recent runs' }).click()
    await page.getByText('dump: table "orders" is locked').first().waitFor()
  })

  if (process.env['SKEP_TEST_HOLD'] !== undefined) {
    mkdirSync('build', { recursive: true })
    rmSync(heldSocket, { force: true })
    // An error only means that one side has hung up.
    const relay = createServer({ allowHalfOpen: true }, (client) =>
      pipeline(client, connect(skepd.socketPath), client, () => undefined),
    )
    await once(relay.listen(heldSocket), 'close')
  }
})
