import assert from 'node:assert/strict'
import { test } from 'node:test'
import { engineDirectories } from '../../../../src/worker/engine/directories.js'

test('the images are in the directory of containerd only if dockerd uses the store of a separate one', () => {
  const imagesWith = (driver: string, texts: Record<string, string>) =>
    engineDirectories(
      { read: (path) => texts[path], size: (path) => texts[path]?.length },
      { DockerRootDir: '/docker', DriverStatus: [['driver-type', driver]] },
    ).images
  const [containerd, usual] = ['io.containerd.snapshotter.v1', { '/var/lib/containerd': '' }]
  assert.equal(imagesWith('overlay2', usual), '/docker')
  assert.equal(imagesWith(containerd, usual), '/var/lib/containerd')
  assert.equal(imagesWith(containerd, { ...usual, '/docker/containerd/daemon': '' }), '/docker')
  const moved = { ...usual, '/etc/containerd/config.toml': '#root = "/old"\nroot = "/big"', '/big': '' }
  assert.equal(imagesWith(containerd, moved), '/big')
  assert.equal(imagesWith(containerd, {}), '/docker')
})
