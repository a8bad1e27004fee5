import { isOlderThan } from '../../model/api-version.js'
import { badRequest } from '../../model/errors.js'

/** The newest API version that Skep supports. It is the default for requests without a version. */
export const maxApiVersion = '1.56'
/** The oldest API version that Skep supports. dockerd accepts it too, but only if configured to. */
export const minApiVersion = '1.24'

/**
 * Rejects an API version that Skep does not support.
 * @throws {SwarmError} InvalidArgument. Texts: moby daemon/server/middleware/version.go.
 */
export function checkVersionRange(version: string): void {
  if (version === maxApiVersion) return
  if (isOlderThan(version, minApiVersion)) {
    throw badRequest(
      `client version ${version} is too old. Minimum supported API version is ${minApiVersion}, please upgrade your client to a newer version`,
    )
  }
  if (isOlderThan(maxApiVersion, version)) {
    throw badRequest(
      `client version ${version} is too new. Maximum supported API version is ${maxApiVersion}`,
    )
  }
}

/** Splits a URL such as `/v1.41/nodes?x=y` into API version and path. The version defaults to the newest. */
export function splitVersion(url: string): { readonly version: string; readonly path: string } {
  const target = url.replace(/^https?:\/\/[^/?]*/i, '')
  const match = /^\/v([0-9.]+)(\/.*)$/s.exec(target)
  const [, version = maxApiVersion, path = target] = match ?? []
  return { version, path }
}
