import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeDnsChanges } from '../../../src/cli/host/rebuild.js'

test('the list of DNS changes names each site once, unless all its records are right', async () => {
  const records = new Map([
    ['right', ['10.0.0.2']],
    ['old', ['10.0.0.1']],
    ['half', ['10.0.0.2', 'fd00::1']],
    ['none', []],
  ])
  const resolveAddresses = (name: string) => {
    const found = records.get(name)
    return found ? Promise.resolve(found) : Promise.reject(new Error('timeout'))
  }
  const urls = [...records.keys(), 'old/api', 'silent'].map((name) => `https://${name}`)
  const text = await describeDnsChanges({ resolveAddresses }, urls, ['10.0.0.2'])
  assert.deepEqual(text.replaceAll(/  +/g, '|').split('\n').slice(2), [
    'half|10.0.0.2, fd00::1|10.0.0.2',
    'none|no record|10.0.0.2',
    'old|10.0.0.1|10.0.0.2',
    'silent|unknown (timeout)|10.0.0.2',
  ])
})
