import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkExistingVolumes, compareVolume, type VolumeCopy } from '../../../src/deploy/existing-volumes.js'
import type { Api } from '../../../src/routes/call.js'
import { projectOfText } from './compose/stack-of.js'

const ours = { 'com.docker.stack.namespace': 'shop' }
const nfs = (address: string) => ({ type: 'nfs', o: `addr=${address}`, device: ':/data' })
const share = { DriverConfig: { Options: nfs('a') } }
const plugin = { DriverConfig: { Name: 'rclone', Options: { remote: 'a' } } }
const labelled = { Labels: { ...ours, backup: 'daily' } }
const plain = { driver: 'local', isPlain: true }
const mounted = { driver: 'local', isPlain: false }
const unsure = 'unsure'

const cases: Readonly<Record<string, readonly [declared: object, VolumeCopy, string]>> = {
  'a plain volume': [{}, plain, 'same'],
  'a plain volume that Skep has moved to Podman': [
    {},
    { ...plain, options: { o: 'uid=0', UID: '0' } },
    'same',
  ],
  'the same share': [share, { ...mounted, options: nfs('a') }, 'same'],
  'the same owner on Podman': [
    { DriverConfig: { Options: { o: 'uid=5' } } },
    { ...plain, options: { o: 'uid=5', UID: '5' } },
    'same',
  ],
  'another share': [share, { ...mounted, options: nfs('b') }, 'conflict'],
  'a share with a template': [
    { DriverConfig: { Options: nfs('{{.Node.Hostname}}') } },
    { ...mounted, options: nfs('a') },
    unsure,
  ],
  'a share whose options are hidden': [share, mounted, unsure],
  'a plain volume on another node that should be a share': [share, plain, 'conflict'],
  'a share that the file no longer has': [{}, { ...mounted, options: nfs('a'), labels: ours }, 'conflict'],
  'a share that somebody has prepared': [{}, { ...mounted, options: nfs('a'), labels: {} }, unsure],
  'another driver': [plugin, mounted, 'conflict'],
  "a plugin's volume without known options": [
    plugin,
    { driver: 'rclone:latest', isPlain: false, options: {} },
    unsure,
  ],
  'other labels': [labelled, { ...plain, options: {}, labels: ours }, 'same'],
}

for (const [name, [declared, copy, verdict]] of Object.entries(cases)) {
  test(`an existing volume is judged correctly: ${name}`, () => {
    assert.equal(compareVolume({ Labels: ours, ...declared }, copy), verdict)
  })
}

test("a removed stack's volume on another node is refused only if its options differ", async () => {
  const project = projectOfText(
    'services: { db: { image: a, volumes: [data:/d] } }\nvolumes: { data: { name: data } }',
  )
  const Mounts = [{ Source: 'data', VolumeOptions: { ...share, Labels: ours } }]
  const specs = { declared: [{ TaskTemplate: { ContainerSpec: { Mounts } } }], deployed: [] }
  const unused = { users: [], removedUsers: [], containers: [], recorded: false, status: '' }
  const check = (options: object) => {
    const volumes = [{ ...unused, name: 'data', nodeId: 'b', hostname: 'b', driver: 'local', options }]
    const api: Api = { json: async () => ({ volumes, warnings: [] }) }
    return checkExistingVolumes(api, project, specs, 'a')
  }
  assert.deepEqual(await check(nfs('a')), [])
  await assert.rejects(check(nfs('b')), /exists on b with another driver or other driver_opts/)
})
