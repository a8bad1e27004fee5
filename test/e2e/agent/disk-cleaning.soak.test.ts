import { needs } from '../../lib/needs.js'
import { describeSmallDisk } from './disk-cleaning-suite.js'

const disk = { diskMegabytes: 160, resources: ['bytes', 'inodes'] } as const

// This store keeps each layer twice, so fewer deployments would fill the disk.
describeSmallDisk("Docker's containerd store", {
  ...disk,
  engine: 'docker',
  args: ['--feature', 'containerd-snapshotter=true'],
  skip: needs('engine'),
  deployments: 14,
})
describeSmallDisk('Podman', { ...disk, engine: 'podman', skip: needs('podman'), deployments: 26 })
