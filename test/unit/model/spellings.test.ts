// Users spell a domain, a duration, a size or a schedule in several ways.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listFeaturesOfLabels } from '../../../src/model/cluster/cluster-version.js'
import { checkLabels, labelDefinitions, readLabel } from '../../../src/model/labels/index.js'
import { checkSchedule, parseSchedule } from '../../../src/model/services/schedule.js'
import { completeTime } from '../../../src/model/text/time.js'

const sameValues = [
  ['skep.http', 'Shop.Example.org/Api:80, *.EXAMPLE.org:81', 'shop.example.org/Api:80, *.example.org:81'],
  ['skep.http.redirect', 'WWW.Example.org,www.example.org', 'www.example.org'],
  ['skep.cron.timeout', '1d', '24h'],
  ['skep.cron.catch-up', '1w1.5d', '204h'],
  ['skep.lb.idle', '7d', '168h'],
  ['skep.failover', '1d', '24h'],
  ['skep.sim.exit', '0@1d', '0@24h'],
  ['skep.shm-size', '64 MB', '64m'],
] as const

const versionsFor = (name: string, text: string) =>
  listFeaturesOfLabels({ [name]: text }).map(({ since }) => since)

for (const [name, written, usual] of sameValues) {
  test(`${name}=${written} means ${usual}, once all managers can read it`, () => {
    assert.deepEqual(readLabel({ [name]: written }, name), readLabel({ [name]: usual }, name))
    assert.ok(versionsFor(name, written).includes(3))
    assert.ok(!versionsFor(name, usual).includes(3))
  })
}

test('a new spelling keeps the limits of its label, and a path keeps its case', () => {
  assert.throws(() => checkLabels('service', { 'skep.failover': '2d' }), /from 1m to 24h/)
  assert.throws(() => checkLabels('service', { 'skep.http': 'A.org:80,a.org:81' }), /invalid label/)
  assert.equal(readLabel({ 'skep.http': 'A.org/Api:80' }, 'skep.http')?.[0]?.path, '/Api')
})

test('every label with a duration reads days', () => {
  const withDurations = [...labelDefinitions].filter(([, { value }]) =>
    value.expected.startsWith('a duration'),
  )
  assert.ok(withDurations.length > 5)
  for (const [name, { value }] of withDurations) {
    assert.deepEqual(value.parse('0.03125d'), value.parse('45m') ?? assert.fail(name), name)
    assert.ok(versionsFor(name, '0.03125d').includes(3), name)
  }
})

test('a step of a schedule may have a start', () => {
  const minutesOf = (schedule: string) => {
    checkSchedule({ schedule, timezone: 'UTC' })
    const times = parseSchedule({ schedule, timezone: 'UTC' })
    let ms = 0
    return Array.from({ length: 4 }, () => (ms = times.after(ms)) / 60_000)
  }
  assert.deepEqual(minutesOf('0/15 * * * *'), [15, 30, 45, 60])
  assert.deepEqual(minutesOf('5/20 * * * *'), [5, 25, 45, 65])
  assert.deepEqual(minutesOf('0 1/12 * * *'), [60, 780, 1500, 2220])
  for (const name of ['skep.cron', 'skep.backup']) {
    assert.deepEqual(versionsFor(name, '0 1,2/4 * * *'), [3])
    assert.deepEqual(versionsFor(name, '*/15 0-23/2 * * *'), [])
  }
})

test('a time may lack its seconds and its zone', () => {
  for (const text of ['2027-01-05T10:00:00', '2027-01-05 10:00', '2027-01-05T10', '2027-01-05t10:00z'])
    assert.equal(completeTime(text, 'utc'), '2027-01-05T10:00:00Z')
  assert.equal(completeTime('2027-01-05 10:00+01:00', 'local'), '2027-01-05T10:00:00+01:00')
  for (const text of ['2027-02-30T10:00', '2027-01-05T25:00', '10:00', ''])
    assert.equal(completeTime(text, 'local'), text)
})
