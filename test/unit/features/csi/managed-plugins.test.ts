import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listManagedPlugins } from '../../../../src/features/csi/worker/managed-plugins.js'

function pluginsOf(...plugins: (readonly [name: string, type: string, mount: string, enabled?: boolean])[]) {
  const list = plugins.map(([Name, type, PropagatedMount, Enabled = true]) => ({
    Id: `id-of-${Name}`,
    Name,
    Enabled,
    Config: { Interface: { Socket: 'csi.sock', Types: [`docker.${type}/1.0`] }, PropagatedMount },
  }))
  return listManagedPlugins({
    kind: 'docker',
    ask(path) {
      const body = Buffer.from(JSON.stringify(path === '/info' ? { DockerRootDir: '/docker' } : list))
      return Promise.resolve({ status: 200, headers: {}, body, isOld: false })
    },
  })
}

test('only enabled CSI plugins count', async () => {
  const found = await pluginsOf(
    ['a', 'csinode', ''],
    ['b', 'csicontroller', ''],
    ['c', 'volumedriver', ''],
    ['d', 'csinode', '', false],
  )
  assert.deepEqual(
    found.map(({ name, roles }) => `${name} ${roles.join()}`),
    ['a node', 'b controller'],
  )
})

test('a mount is on the host only if the plugin propagates it', async () => {
  const plugins = await pluginsOf(
    ['a', 'csinode', '/data/published'],
    ['b', 'csinode', '/data'],
    ['c', 'csinode', '/mnt'],
  )
  const paths = await Promise.all(plugins.map((plugin) => plugin.hostPath('/data/published/v').catch(String)))
  assert.deepEqual(paths, [
    '/docker/plugins/id-of-a/propagated-mount/v',
    '/docker/plugins/id-of-b/propagated-mount/published/v',
    'SwarmError: plugin c hides its mounts from the host: its config.json needs "propagatedMount": "/data/published"',
  ])
})

test('a failed call names the plugin, the method and the reason', async () => {
  const [plugin] = await pluginsOf(['gone', 'csinode', ''])
  await assert.rejects(
    async () => plugin?.call('Node/NodeGetInfo', {}, new AbortController().signal),
    /NodeGetInfo of plugin gone failed: UNAVAILABLE: .*\/run\/docker\/plugins\/id-of-gone\/csi\.sock/,
  )
})
