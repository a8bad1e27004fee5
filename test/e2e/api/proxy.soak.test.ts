// nginx keeps its defaults here: it buffers responses, and ends one after 60 s of silence.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { readLines } from '../../../src/client/multiplexed.js'
import type { DeploymentResponse } from '../../../src/routes/schema/types.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { eventually } from '../../lib/eventually.js'
import { unpackDebs } from '../../lib/images/packages.js'
import { needs } from '../../lib/needs.js'
import { cachedFile } from '../../lib/runner/cache.js'

test('waits and watches outlast the idle limit of nginx', { skip: needs('apt') }, async (t) => {
  const [behind, front] = [`127.0.0.1:${await reservePort()}`, `127.0.0.1:${await reservePort()}`]
  const skepd = await Skepd.start({ args: ['--host', `tcp://${behind}`] })
  t.after(() => skepd.stop())
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })

  const directories = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path tmp;`,
  )
  writeFileSync(
    join(skepd.dir, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {}
    http { access_log off; ${directories.join(' ')} server { listen ${front}; location / { proxy_pass http://${behind}; } } }`,
  )
  const program = cachedFile('nginx-program', [], (scratch) =>
    join(unpackDebs(['nginx'], scratch), 'usr/sbin/nginx'),
  )
  const nginx = spawn(program, ['-p', skepd.dir, '-c', 'nginx.conf'], { stdio: 'inherit' })
  t.after(() => nginx.kill())
  await eventually('nginx', () => fetch(`http://${front}/_ping`))

  const api = `http://${front}/skep/v1`
  /** Reads a stream until a line reports the verdict, and returns the longest silence. */
  async function longestSilenceMs(path: string): Promise<number> {
    let [lastMs, longestMs] = [performance.now(), 0]
    const { body } = await fetch(api + path)
    for await (const line of readLines(
      Readable.from(body ?? []).map((chunk: Uint8Array) => Buffer.from(chunk)),
    )) {
      longestMs = Math.max(longestMs, performance.now() - lastMs)
      lastMs = performance.now()
      if (line.includes('"status":"converged"')) return longestMs
    }
    return assert.fail(`${path} has ended without the verdict`)
  }
  const deploy = async (query: string) => {
    const response = await fetch(`${api}/stacks/shop?${query}`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify({ services: { web: { image: 'busybox', labels: { 'skep.sim.start': '80s' } } } }),
    })
    return (await response.json()) as DeploymentResponse
  }

  const { deploymentId } = await deploy('wait=false')
  const [, { status }, ...silences] = await Promise.all([
    // This stream sends nothing, which shows that the limit applies.
    assert.rejects(
      fetch(`http://${front}/events?filters={"type":["secret"]}`).then((response) => response.text()),
    ),
    deploy('wait=true'),
    longestSilenceMs('/watch'),
    longestSilenceMs(`/deployments/${deploymentId}/watch`),
  ])
  assert.equal(status, 'converged')
  assert.ok(Math.max(...silences) < 30_000, `the watches were silent for ${silences.join(', ')} ms`)
})
