// Creates docs/dashboard.png: `npm run build && node dashboard/screenshot.mjs`. Needs Debian's chromium.
import { chromium } from 'playwright-core'
import { fillDemo, startDemo } from './demo.mjs'

const demo = await startDemo()
try {
  await fillDemo(demo)
  const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
  try {
    const page = await browser.newPage({ viewport: { width: 1200, height: 760 }, colorScheme: 'light' })
    await page.goto(`${demo.url}/ui`)
    await page.getByText('pending').last().waitFor()
    await page.getByText('All changes').waitFor()
    await page.screenshot({ path: 'docs/dashboard.png' })
  } finally {
    await browser.close()
  }
} finally {
  await demo.stop()
}
