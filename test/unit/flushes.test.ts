import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { flushes, lookalikes } from '../contract/flushes/list.js'

const flushPattern =
  /\.(data)?sync\(|\bf(data)?sync(Sync)?\(|\.syncDirectory\(|syncFileSystem\(|[([]'sync'|\bsync -f|'(syncfs|fsync|fdatasync)'|O_D?SYNC|synchronous ?=|flush: true|--verify|(link|restic)\.flush\(|\.flush\([^)]/

test('test/contract/flushes/list.ts has each flush in src', () => {
  const paths = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((path) =>
    path.endsWith('.ts'),
  )
  const unlisted = [...new Set([...paths, ...Object.keys(flushes)])].flatMap((path) => {
    let text = readFileSync(`src/${path}`, 'utf8')
    for (const code of new Set([...(flushes[path] ?? []).map(([one]) => one), ...(lookalikes[path] ?? [])])) {
      assert.equal(text.split(code).length, 2, `${path} must have this once: ${code}`)
      text = text.replace(code, '')
    }
    const lines = text.split('\n').filter((line) => flushPattern.test(line) && !/^\s*(\/\/|\/?\*)/.test(line))
    return lines.map((line) => `${path}: ${line.trim()}`)
  })
  assert.deepEqual(unlisted, [])
})
