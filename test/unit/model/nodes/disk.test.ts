import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  cleanAbovePercent,
  logLimitBytes,
  findWorstPressure,
  formatPressure,
  requireFreeSpace,
  usableBytes,
  type DiskPressure,
} from '../../../../src/model/nodes/disk.js'

const GiB = 2 ** 30
const disk = (freeGiB: number, totalGiB: number, freeInodes = 1e6, totalInodes = 1e6) => ({
  freeBytes: freeGiB * GiB,
  totalBytes: totalGiB * GiB,
  freeInodes,
  totalInodes,
})

test('the room on a disk leaves 5 % of it free, but at most 2 GiB', () => {
  assert.equal(usableBytes(disk(3, 20)), 2 * GiB)
  assert.equal(usableBytes(disk(3, 1000)), GiB)
  assert.equal(usableBytes(disk(1, 1000)), 0)
  assert.equal(usableBytes(disk(3, 20, 49_999)), 0)
  assert.equal(usableBytes(disk(3, 20, 0, 0)), 2 * GiB, 'Btrfs reports no inodes')
  requireFreeSpace(disk(3, 20), 2 * GiB, '/data')
  assert.throws(() => requireFreeSpace(disk(3, 20), 3 * GiB, '/data'), /\/data has room for 2 GiB, but 3 GiB/)
})

test('pressure begins below its mark, and ends only at twice as much', () => {
  let pressure: DiskPressure | undefined
  const levels = [2.1, 1.9, 2.1, 3.9, 0.01, 0.05, 0.1, 4.1, 2.1].map((free) => {
    pressure = findWorstPressure([{ ...disk(free, 100), path: '/d' }], pressure)
    return pressure?.level
  })
  const [almost, full] = ['almost full', 'full']
  assert.deepEqual(levels, [undefined, almost, almost, almost, full, full, almost, undefined, undefined])
})

test('the fullest disk names the pressure', () => {
  const bytes = { ...disk(1, 100), path: '/a' }
  const textOf = (...disks: (typeof bytes)[]) => formatPressure(findWorstPressure(disks) ?? assert.fail())
  assert.equal(textOf(bytes), 'the disk of /a is almost full: less than 4 GiB of 100 GiB are free')
  assert.equal(
    textOf(bytes, { ...disk(50, 100, 3), path: '/b' }),
    'the disk of /b is full: less than 400 of 1000000 inodes are free',
  )
})

test('the labels take a value or off', () => {
  assert.deepEqual(
    [undefined, { 'skep.disk.clean': '65%' }, { 'skep.disk.clean': 'off' }].map(cleanAbovePercent),
    [80, 65, undefined],
  )
  assert.deepEqual(
    [undefined, { 'skep.logs.limit': '1g' }, { 'skep.logs.limit': 'off' }].map(logLimitBytes),
    [undefined, GiB, 0],
  )
  for (const text of ['80', '0%', '100%'])
    assert.throws(() => cleanAbovePercent({ 'skep.disk.clean': text }), /1% to 99%/)
  for (const text of ['0', '10k', 'big'])
    assert.throws(() => logLimitBytes({ 'skep.logs.limit': text }), /at least 1m/)
})
