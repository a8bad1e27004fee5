import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { cachedFile } from '../runner/cache.js'
import { ImageRoot } from './image.js'
import { installConda } from './packages.js'

/** Returns the path of the image `redis:VERSION`, with these programs of conda-forge. */
export function redisImage(version: string, programs: readonly string[]): string {
  return cachedFile('redis.tar', [version, ...programs], (scratch) => {
    const [root, tree] = [new ImageRoot(), join(scratch, 'tree')]
    installConda(join(tree, 'usr/local'), scratch, `redis-server=${version}`)
    for (const name of programs) {
      root.addFrom(tree, `/usr/local/bin/${name}`)
      symlinkSync(`/usr/local/bin/${name}`, join(root.path, 'bin', name))
    }
    const config = { WorkingDir: '/data', Volumes: { '/data': {} }, ExposedPorts: { '6379/tcp': {} } }
    return root.save(`redis:${version}`, config, scratch)
  })
}
