import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { testApp } from './fake-backend.js'

describe('the documentation page', () => {
  test("shows Skep's name, and not the name of its library", async (t) => {
    const { app } = testApp()
    t.after(() => app.close())
    for (const url of ['/docs', '/docs/', '/v1.44/docs']) {
      const { statusCode, headers, body } = await app.inject(url)
      assert.equal(statusCode, 200, url)
      assert.equal(headers['content-type'], 'text/html; charset=utf-8')
      assert.match(body, /<title>Skep API<\/title>/)
      // File names may still mention the library.
      assert.doesNotMatch(body.replace(/(src|href)="[^"]*"/g, ''), /swagger|fastify/i)
    }
  })

  test('links the guide, and serves it', async (t) => {
    const { app } = testApp()
    t.after(() => app.close())
    const read = async (url: string) =>
      (await app.inject(url)).json<{ info: { description: string } }>().info.description
    assert.match(await read('/docs/json'), /\]\(\/docs\/guide\)/)
    assert.equal((await app.inject('/docs/guide')).statusCode, 200)
    assert.match(await read('/docs/guide.json'), /## Deploy a Compose project/)
  })

  test('loads everything from the daemon', async (t) => {
    const { app } = testApp()
    t.after(() => app.close())
    const { headers, body } = await app.inject('/docs')
    assert.match(String(headers['content-security-policy']), /^default-src 'self';/)
    const { body: script } = await app.inject('/docs/skep.js')
    const { body: style } = await app.inject('/docs/skep.css')
    const urls = [
      ...[...body.matchAll(/(?:src|href)="([^"]*)"/g)].map(([, url = '']) => url),
      ...[...script.matchAll(/'(\/[^']*)'/g)].map(([, url = '']) => url),
      ...[...style.matchAll(/url\(([^)]*)\)/g)].map(([, url = '']) => `/docs/${url}`),
    ]
    assert.ok(urls.length > 7)
    for (const url of urls) {
      assert.match(url, /^\/\w/)
      assert.equal((await app.inject(url)).statusCode, 200, url)
    }
  })
})
