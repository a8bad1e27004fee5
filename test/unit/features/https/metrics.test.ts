import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpsOnManager } from '../../../../src/features/https/manager/index.js'
import { siteMetrics } from '../../../../src/features/https/metrics.js'
import { aService } from '../../../lib/builders.js'
import { page } from '../../daemon/metrics/page.js'

test('a site shows the state of its certificate, the cause of a failure, and the expiry', async () => {
  const site = aService({ id: 'site', spec: { Name: 'web', Labels: { 'skep.http': 'a.test:80' } } })
  const times = { notBeforeMs: 0, notAfterMs: 4e12, renewAtMs: 0, reviewAtMs: 0 }
  const issued = { chainPem: '', keyPem: '', directory: '', ...times }
  const certificate = { id: 'a.test', version: 1, createdAtMs: 0, updatedAtMs: 0, issued }
  const text = await page(
    ({ store }) =>
      store.restore(2, [
        { table: 'services', object: site },
        { table: 'certificates', object: certificate },
      ]),
    { parts: [httpsOnManager], collectors: [siteMetrics] },
  )
  assert.deepEqual(text.match(/^skep_site.*/gm), [
    'skep_site_certificate_state{host="a.test",service="web",state="valid",cause="no-proxy"} 1',
    'skep_site_certificate_expiry_timestamp_seconds{host="a.test",service="web"} 4000000000',
  ])
})
