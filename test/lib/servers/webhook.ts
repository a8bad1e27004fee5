import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'node:test'

/** Starts a server on loopback that keeps what is posted to it, like a chat's incoming webhook. */
export async function startWebhook(t: TestContext) {
  const posts: { readonly path: string | undefined; readonly body: string }[] = []
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      posts.push({ path: request.url, body })
      response.end('ok')
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const stop = () => new Promise((resolve) => server.close(resolve))
  t.after(stop)
  return { origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, posts, stop }
}
