import { badRequest } from '../../../model/errors.js'
import { byteText } from '../../../model/units.js'

/** A compressed layer counts with both its sizes, so that a small archive cannot fill a manager's disk. */
export const maxImageBytes = 10 * 2 ** 30

/** Returns a counter for the bytes of an image that a deployer or another node sends. It throws above `maxImageBytes`. */
export function imageLimit(): (bytes: number) => void {
  let total = 0
  return (bytes) => {
    total += bytes
    if (total > maxImageBytes)
      throw badRequest(`the image is larger than ${byteText(maxImageBytes)}: push it to a registry instead`)
  }
}
