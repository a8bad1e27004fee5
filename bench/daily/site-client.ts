import { get } from 'node:http'
import { text } from 'node:stream/consumers'
import { connectInside } from '../../src/worker/dataplane/ports/namespace-sockets.js'
import type { Machine } from '../../test/lib/hosts/machine.js'
import { until } from '../lib/processes.js'

/** Asks for the page until it has the word. No request waits for another one, because a lost packet costs a second. */
export async function untilServed(
  outside: Machine,
  address: string,
  port: number,
  word: string,
): Promise<void> {
  const createConnection = () => connectInside(`/proc/${outside.initPid}/ns/net`, address, port)
  let isServed = false
  // Requests fail until the site is up.
  const ignore = () => undefined
  const ask = () =>
    get({ createConnection, signal: AbortSignal.timeout(5000) }, (response) => {
      text(response).then((page) => (isServed ||= page.includes(word)), ignore)
    }).on('error', ignore)
  const poll = () => {
    if (!isServed) ask()
    return Promise.resolve(isServed)
  }
  await until(`the page with ${word}`, poll, 20)
}
