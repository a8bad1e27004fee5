import { at, readVersionCommand, type Examples } from './example.js'

const volume = {
  CreatedAt: at('09:30:09.141'),
  Driver: 'local',
  Labels: { tier: 'db' },
  Mountpoint: '/var/lib/docker/volumes/data/_data',
  Name: 'data',
  Options: null,
  Scope: 'local',
}

export const volumeExamples: Examples = {
  VolumeCreate: { body: { Name: 'data', Driver: 'local', Labels: { tier: 'db' } }, response: volume },
  VolumeList: {
    query: { filters: '{"name":["data"]}' },
    response: { Volumes: [volume], Warnings: null },
  },
  VolumeInspect: { id: 'data', response: volume },
  // `shared` is a cluster volume that a CSI plugin has created.
  VolumeUpdate: {
    id: 'shared',
    query: { version: 30 },
    reads: { version: readVersionCommand('/volumes/shared') },
    body: { Spec: { Availability: 'drain' } },
  },
  VolumeDelete: { id: 'data' },
}
