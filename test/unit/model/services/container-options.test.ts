import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseContainerOptions } from '../../../../src/model/services/container-options.js'
import type { ContainerOptions } from '../../../../src/model/labels/container-options.js'

const gpu = { Driver: '', Count: 0, DeviceIDs: null, Capabilities: [['gpu']], Options: {} }

const readable: readonly (readonly [label: string, value: string, options: ContainerOptions])[] = [
  [
    'devices',
    '/dev/fuse, /dev/sda:/dev/xvda:r,/dev/null:rw',
    {
      Devices: [
        { PathOnHost: '/dev/fuse', PathInContainer: '/dev/fuse', CgroupPermissions: 'rwm' },
        { PathOnHost: '/dev/sda', PathInContainer: '/dev/xvda', CgroupPermissions: 'r' },
        { PathOnHost: '/dev/null', PathInContainer: '/dev/null', CgroupPermissions: 'rw' },
      ],
    },
  ],
  [
    'devices',
    'vendor.com/gpu=0',
    {
      DeviceRequests: [
        { Driver: 'cdi', Count: 0, DeviceIDs: ['vendor.com/gpu=0'], Capabilities: null, Options: null },
      ],
    },
  ],
  ['gpus', 'all', { DeviceRequests: [{ ...gpu, Count: -1 }] }],
  ['gpus', '2', { DeviceRequests: [{ ...gpu, Count: 2 }] }],
  ['gpus', 'device=GPU-1', { DeviceRequests: [{ ...gpu, DeviceIDs: ['GPU-1'] }] }],
  ['gpus', '"device=0,1"', { DeviceRequests: [{ ...gpu, DeviceIDs: ['0', '1'] }] }],
  [
    'gpus',
    'driver=nvidia,"capabilities=compute,utility"',
    {
      DeviceRequests: [{ ...gpu, Driver: 'nvidia', Count: 1, Capabilities: [['compute', 'utility', 'gpu']] }],
    },
  ],
  ['device-cgroup-rules', 'c 188:* rwm, a *:* m', { DeviceCgroupRules: ['c 188:* rwm', 'a *:* m'] }],
  ['runtime', 'io.containerd.runc.v2', { Runtime: 'io.containerd.runc.v2' }],
  ['ipc', 'host', { IpcMode: 'host' }],
  ['pid', 'host', { PidMode: 'host' }],
  ['privileged', 'true', { Privileged: true }],
  ['privileged', 'false', {}],
  [
    'security-opt',
    'no-new-privileges,"label=level:s0:c1,c2"',
    { SecurityOpt: ['no-new-privileges', 'label=level:s0:c1,c2'] },
  ],
  ['security-opt', 'systempaths=unconfined', { MaskedPaths: [], ReadonlyPaths: [] }],
  ['shm-size', '64m', { ShmSize: 64 * 2 ** 20 }],
  ['shm-size', '1.5GiB', { ShmSize: 1.5 * 2 ** 30 }],
  ['shm-size', '4096', { ShmSize: 4096 }],
]

for (const [label, value, options] of readable) {
  test(`skep.${label}=${value}`, () => {
    assert.deepEqual(parseContainerOptions({ [`skep.${label}`]: value, other: 'x' }), options)
  })
}

const unreadable: Readonly<Record<string, readonly string[]>> = {
  devices: ['', 'fuse', '/dev/fuse,', '/dev/a:/dev/b:/dev/c', '/dev/a:rr', '/dev/a:x', '"/dev/a', '/dev/a b'],
  'device-cgroup-rules': ['', 'c 188:*', 'x 1:3 r', 'c 1 r', 'c 1:3 rwx', 'c 1:3 r,'],
  runtime: ['', '/usr/bin/runc', 'a b'],
  gpus: ['', '0', '-1', 'some', 'device=0,1', 'device=', 'all,all', 'speed=9'],
  ipc: ['', 'container:x', 'Host'],
  pid: ['', 'container:x', 'private'],
  privileged: ['', 'yes', '1'],
  'security-opt': ['', 'seccomp=/etc/profile.json', 'label=disable,', 'label', 'unconfined'],
  'shm-size': ['', '0', '-1', '1x', 'm', '64 m b'],
}

for (const [label, values] of Object.entries(unreadable)) {
  test(`invalid values of skep.${label} are refused, and the error lists the valid ones`, () => {
    for (const value of values) {
      assert.throws(
        () => parseContainerOptions({ [`skep.${label}`]: value }),
        (error: Error & { code: string }) =>
          error.code === 'InvalidArgument' &&
          error.message.startsWith(`invalid label skep.${label}=${value}: want `),
        value,
      )
    }
  })
}

test('devices and GPUs can be requested together', () => {
  const labels = { 'skep.devices': 'vendor.com/nic=0', 'skep.gpus': '1' }
  assert.deepEqual(
    parseContainerOptions(labels).DeviceRequests?.map(({ Driver }) => Driver),
    ['', 'cdi'],
  )
})
