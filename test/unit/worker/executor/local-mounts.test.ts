import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { execFileSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import type { VolumeInspect } from '../../../../src/worker/engine/responses.js'
import { fileSystemOf } from '../../../../src/env/mount-table.js'
import { findLocalMounts } from '../../../../src/worker/executor/dockerd/local-mounts.js'
import { keepsLocalData } from '../../../../src/model/local-volumes.js'

test('the innermost and latest mount decides whether a path is local', () => {
  const mountInfo = [
    '20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw',
    '21 20 0:30 / /mnt/my\\040share rw - autofs systemd-1 rw',
    '22 21 0:31 / /mnt/my\\040share rw shared:2 master:3 - nfs4 nas:/export rw',
    '23 20 0:32 / /gfs rw - fuse.glusterfs nas:/gfs rw',
    '24 23 0:33 / /gfs/pool rw - fuse.mergerfs a:b rw',
    '25 20 0:34 / /run rw - tmpfs tmpfs rw',
  ].join('\n')
  const paths = ['/srv', '/mnt/my share/db', '/gfs', '/gfs2', '/gfs/pool/a', '/run/app']
  assert.deepEqual(
    paths.filter((path) => keepsLocalData(fileSystemOf(path, mountInfo))),
    ['/srv', '/gfs2', '/gfs/pool/a'],
  )
})

test('local mounts are determined from the actual volumes and files', async (t) => {
  // Use /var/tmp, because the default temporary folder may be a tmpfs.
  const folder = mkdtempSync('/var/tmp/skep-mounts-')
  t.after(() => rmSync(folder, { recursive: true }))
  execFileSync('mkfifo', [join(folder, 'pipe')])
  symlinkSync('/dev/shm', join(folder, 'link'))
  const volumes: Readonly<Record<string, VolumeInspect>> = {
    nfs: { Driver: 'local', Options: { type: 'nfs', device: ':/export' } },
    plugin: { Driver: 'rexray' },
    memory: { Driver: 'local', Options: { type: 'none', o: 'rw,bind', device: '/dev/shm' } },
    disk: { Driver: 'local', Options: { type: 'none', o: 'bind', device: folder } },
  }
  const Mounts = [
    ...['plain', ...Object.keys(volumes)].map((Source) => ({ Type: 'volume', Source })),
    ...['.', 'pipe', 'link'].map((name) => ({ Type: 'bind', Source: resolve(folder, name) })),
    { Type: 'bind', Source: folder, ReadOnly: true },
  ]
  const local = await findLocalMounts({ Mounts }, (name) =>
    Promise.resolve(volumes[name] ?? { Driver: 'local', Options: null }),
  )
  assert.deepEqual(
    local.map((index) => Mounts[index]?.Source),
    ['plain', 'disk', folder],
  )
})
