import { createHash } from 'node:crypto'
import { existsSync, lstatSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir, userInfo } from 'node:os'
import { join, resolve } from 'node:path'

/**
 * The folder in which this user's tests keep downloads and images: `SKEP_TEST_CACHE`, or `skep-cache-UID` in the
 * temporary folder.
 * @throws if another user could have written to it, because tests run its programs as root.
 */
export function cacheFolder(): string {
  const { uid } = userInfo()
  const folder = resolve(process.env['SKEP_TEST_CACHE'] ?? join(tmpdir(), `skep-cache-${uid}`))
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const stats = lstatSync(folder)
  if (!stats.isDirectory() || stats.uid !== uid || (stats.mode & 0o077) !== 0) {
    throw new Error(`${folder} is not a private folder of this user: remove it`)
  }
  return folder
}

/** Environment variables that make npm, pip and Go keep their downloads and builds in `cacheFolder`. */
export function toolCaches(): NodeJS.ProcessEnv {
  const folder = cacheFolder()
  return {
    npm_config_cache: join(folder, 'npm'),
    npm_config_audit: 'false',
    PIP_CACHE_DIR: join(folder, 'pip'),
    GOPATH: join(folder, 'go'),
    GOCACHE: join(folder, 'go-build'),
  }
}

/**
 * Returns the path of a cached file, and builds the file if it is missing. Several processes may do this at once.
 * @param inputs everything that the content depends on. Other inputs give another file.
 * @param build gets an empty folder to work in, and returns the path of its result there.
 */
export function cachedFile(
  name: string,
  inputs: readonly string[],
  build: (scratch: string) => string,
): string {
  const key = createHash('sha256').update(JSON.stringify(inputs)).digest('hex').slice(0, 12)
  const path = join(cacheFolder(), `${key}-${name}`)
  if (existsSync(path)) return path
  const scratch = mkdtempSync(`${path}.`)
  try {
    renameSync(build(scratch), path)
    return path
  } catch (error) {
    // A rename does not replace the folder that another process has built meanwhile.
    if ((error as NodeJS.ErrnoException).code === 'ENOTEMPTY' && existsSync(path)) return path
    throw error
  } finally {
    rmSync(scratch, { recursive: true })
  }
}
