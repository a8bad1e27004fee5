import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import Fastify from 'fastify'
import { registerUiRoutes, type UiMode } from '../../../src/routes/ui/index.js'

function serve(t: TestContext, mode: UiMode) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-ui-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'index.html'), '<html data-mode="">')
  writeFileSync(join(directory, 'main-1.js.gz'), gzipSync('run()'))
  const app = Fastify()
  t.after(() => app.close())
  registerUiRoutes(app, { mode, directory })
  return app
}

test('every path under /ui returns the page, marked with the dashboard mode', async (t) => {
  const app = serve(t, 'read')
  for (const url of ['/ui', '/ui/', '/ui/services/web']) {
    const { statusCode, headers, body } = await app.inject(url)
    assert.equal(statusCode, 200)
    assert.equal(body, '<html data-mode="read">')
    assert.equal(headers['content-security-policy'], "default-src 'self'; frame-ancestors 'none'")
    assert.equal(headers['x-content-type-options'], 'nosniff')
    assert.equal(headers['cache-control'], 'no-cache')
  }
})

test('assets are sent compressed and can be cached', async (t) => {
  const app = serve(t, 'full')
  const url = '/ui/assets/main-1.js'
  const compressed = await app.inject({ url, headers: { 'accept-encoding': 'br, gzip' } })
  assert.equal(compressed.headers['content-encoding'], 'gzip')
  assert.equal(gunzipSync(compressed.rawPayload).toString(), 'run()')
  assert.match(String(compressed.headers['cache-control']), /immutable/)
  assert.equal((await app.inject(url)).body, 'run()')
})

test('assets of another build are not found', async (t) => {
  const app = serve(t, 'full')
  assert.equal((await app.inject('/ui/assets/main-0.js')).statusCode, 404)
  assert.equal((await app.inject('/ui/assets/..%2Findex.html')).statusCode, 404)
})
