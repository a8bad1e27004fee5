import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requireRoom, roomBytes } from '../../../src/model/disk.js'

const GiB = 2 ** 30
const disk = (freeGiB: number, totalGiB: number, freeInodes = 1e6, totalInodes = 1e6) => ({
  freeBytes: freeGiB * GiB,
  totalBytes: totalGiB * GiB,
  freeInodes,
  totalInodes,
})

test('the room on a disk leaves 5 % of it free, but at most 2 GiB', () => {
  assert.equal(roomBytes(disk(3, 20)), 2 * GiB)
  assert.equal(roomBytes(disk(3, 1000)), GiB)
  assert.equal(roomBytes(disk(1, 1000)), 0)
  assert.equal(roomBytes(disk(3, 20, 49_999)), 0)
  assert.equal(roomBytes(disk(3, 20, 0, 0)), 2 * GiB, 'Btrfs reports no inodes')
  requireRoom(disk(3, 20), 2 * GiB, '/data')
  assert.throws(() => requireRoom(disk(3, 20), 3 * GiB, '/data'), /\/data has room for 2 GiB, but 3 GiB/)
})
