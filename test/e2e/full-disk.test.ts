import assert from 'node:assert/strict'
import { closeSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { needs } from '../lib/needs.js'
import { Skepd } from '../lib/skepd.js'

test('the daemon exits with one line when the disk is full', { skip: needs('netns') }, async (t) => {
  const dataRoot = mkdtempSync(join(tmpdir(), 'skep-daemon-'))
  const mount = `mount -t tmpfs -o size=12m tmpfs ${dataRoot}; exec "$@"`
  const wrap = (...line: string[]): [string, string[]] => [
    'unshare',
    ['--mount', 'sh', '-c', mount, 'sh', ...line],
  ]
  const skepd = await Skepd.start({ dataRoot, wrap })
  t.after(() => skepd.stop())
  t.after(() => rmSync(dataRoot, { recursive: true }))
  const body = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
  assert.equal((await skepd.request('POST', '/swarm/init', { body })).status, 200)
  const filler = openSync(`/proc/${skepd.pid}/root${dataRoot}/filler`, 'w')
  assert.throws(() => {
    for (;;) writeSync(filler, Buffer.alloc(4096))
  }, /ENOSPC/)
  closeSync(filler)
  const before = skepd.log().length
  for (let i = 0; skepd.running; i++) {
    const config = { Name: `c${i}`, Data: Buffer.alloc(300_000).toString('base64') }
    await skepd.request('POST', '/configs/create', { body: config }).catch(() => undefined)
  }
  assert.equal(await skepd.exit(), 1)
  const said = skepd.log().slice(before)
  assert.match(said, /skepd cannot continue: .*manager\.db: database or disk is full.*\n$/)
  assert.doesNotMatch(said, /^ +at /m)
})
