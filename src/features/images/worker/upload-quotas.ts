import { badRequest, wrongState } from '../../../model/errors.js'
import { byteText } from '../../../model/units.js'

/** The limits of deployers' uploads to one manager, in bytes. */
export const uploadLimits = {
  /** For the archive of one image. A compressed layer counts with both its sizes. */
  image: 10 * 2 ** 30,
  /** For a stack's running uploads, and for its uploaded images that no service uses yet. */
  stack: 20 * 2 ** 30,
  /** Each upload counts as at least this much, which limits their number. */
  minimum: 200 * 2 ** 20,
} as const

/** Returns a counter for the bytes of an image that another node sends. It throws above the limit of an upload. */
export function imageLimit(): (bytes: number) => void {
  let total = 0
  return (bytes) => {
    total += bytes
    if (total > uploadLimits.image)
      throw badRequest(`the image is larger than ${byteText(uploadLimits.image)}`)
  }
}

interface Upload {
  readonly stack: string
  bytes: number
  /** Set once the image is stored. */
  digest?: string
}

/** Counts the bytes that each stack has uploaded, until a service uses the image or it is deleted. */
export class UploadQuotas {
  readonly #uploads = new Set<Upload>()

  /**
   * Runs one upload.
   * @param receive calls `count` for all bytes that it stores or unpacks, and returns the image's digest.
   * @throws {SwarmError} InvalidArgument if the image is too large; FailedPrecondition if the stack has no room left.
   */
  async run(stack: string, receive: (count: (bytes: number) => void) => Promise<string>): Promise<string> {
    const upload: Upload = { stack, bytes: 0 }
    const ofStack = () => [...this.#uploads].filter((other) => other.stack === stack)
    const count = (bytes: number) => {
      upload.bytes += bytes
      if (upload.bytes > uploadLimits.image)
        throw badRequest(
          `the image is larger than ${byteText(uploadLimits.image)}: push it to a registry instead`,
        )
      const total = ofStack().reduce((sum, one) => sum + Math.max(one.bytes, uploadLimits.minimum), 0)
      if (total > uploadLimits.stack)
        throw wrongState(
          `stack ${stack} has too many uploads that no service uses: wait until Skep deletes them, an hour after each`,
        )
    }
    this.#uploads.add(upload)
    try {
      count(0)
      const digest = await receive(count)
      for (const earlier of ofStack()) if (earlier.digest === digest) this.#uploads.delete(earlier)
      return (upload.digest = digest)
    } catch (error) {
      this.#uploads.delete(upload)
      throw error
    }
  }

  /** Stops counting the stored images for which `isSettled` returns true. */
  release(isSettled: (digest: string) => boolean): void {
    for (const upload of this.#uploads)
      if (upload.digest !== undefined && isSettled(upload.digest)) this.#uploads.delete(upload)
  }
}
