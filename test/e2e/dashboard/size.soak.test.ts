import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { TestBrowser } from '../../lib/clients/browser.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { needs } from '../../lib/needs.js'
import { startUi } from '../../lib/clients/ui-process.js'

/** The limits for opening a page. CPU time depends less on the machine's load than the clock does. */
const limits = { cpuMs: 500, elements: 3000 }

/** Ten services: a site, one that fits on no node, and eight plain ones. */
const servicesOf = (stack: string) =>
  Array.from({ length: 10 }, (_, number) => ({
    Name: `${stack}_part-${number}`,
    Labels: { [stackLabel]: stack, ...(number === 0 && { 'skep.http': `${stack}.test:80` }) },
    TaskTemplate: {
      ContainerSpec: { Image: 'nginx' },
      ...(number === 1 && { Placement: { Constraints: ['node.labels.gpu == yes'] } }),
    },
  }))

test('the dashboard stays quick with 1,000 services', { skip: needs('cli', 'chromium') }, async (t) => {
  const cluster = await TestCluster.swarm(1)
  t.after(() => cluster.stop())
  const { skepd } = cluster.node(1)
  for (let number = 0; number < 100; number++) {
    const body = { services: servicesOf(`app-${number}`) }
    const reply = await skepd.request('POST', `/skep/v1/stacks/app-${number}/specs`, { body })
    assert.equal(reply.status, 200, reply.text)
  }
  const { ui, url } = await startUi(skepd.host)
  t.after(() => ui.signal('SIGKILL'))
  const browser = await TestBrowser.start()
  t.after(() => browser.stop())
  const { page } = browser
  page.setDefaultTimeout(120_000)
  await page.goto(url)
  await page.getByText('100 pending').waitFor()
  await page.getByText('Capacity').waitFor()
  await page.getByRole('button', { name: 'More', exact: true }).click()

  const session = await page.context().newCDPSession(page)
  await session.send('Performance.enable', { timeDomain: 'threadTicks' })
  async function usedMs(): Promise<number> {
    const { metrics } = await session.send('Performance.getMetrics')
    return 1000 * (metrics.find(({ name }) => name === 'TaskDuration')?.value ?? NaN)
  }
  const pages = {
    'app-7': 'Deployment 1',
    Sites: 'Show more',
    'Audit log': 'deploy stack',
    Overview: 'GiB of',
    Services: '16 MiB',
  }
  for (const [link, hasText] of Object.entries(pages)) {
    const [beforeMs, startMs] = [await usedMs(), performance.now()]
    await page.locator(`a:text-is("${link}")`).click()
    await page.locator('main', { hasText }).waitFor()
    const [cpuMs, clockMs] = [(await usedMs()) - beforeMs, performance.now() - startMs]
    const elements = await page.locator('*').count()
    const result = `${link}: ${cpuMs.toFixed()} ms of CPU in ${clockMs.toFixed()} ms, ${elements} elements`
    t.diagnostic(result)
    assert.ok(cpuMs < limits.cpuMs && elements < limits.elements, result)
  }
  assert.deepEqual([await browser.review('build/dashboard/Services-1000'), browser.errors], [[], []])
})
