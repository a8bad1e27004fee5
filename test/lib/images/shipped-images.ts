import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { followedImage, type SystemImage } from '../../../src/model/images/system-images.js'
import { cachedFile } from '../runner/cache.js'
import { online } from '../runner/sandbox.js'

/** Whether the labs run the images of Traefik and restic that users get. That needs `skopeo` and Docker Hub. */
export const usesShippedImages = process.env['SKEP_TEST_IMAGES'] === 'shipped'

/** Returns the path of an archive with today's image of a program. It has Skep's tag, and also `latest`. */
export function shippedImage(program: SystemImage): string {
  const image = followedImage(program)
  return cachedFile('shipped.tar', [image, new Date().toDateString()], (scratch) => {
    const archive = join(scratch, 'image.tar')
    const latest = `--additional-tag=${program.repository}:latest`
    execFileSync(
      ...online('skopeo', 'copy', latest, `docker://${image}`, `docker-archive:${archive}:${image}`),
    )
    return archive
  })
}
