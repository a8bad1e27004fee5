import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  closeSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  renameSync,
  rmSync,
} from 'node:fs'
import { tmpdir, userInfo } from 'node:os'
import { join, resolve } from 'node:path'

/**
 * The directory in which this user's tests keep downloads and images: `SKEP_TEST_CACHE`, or `skep-cache-UID` in the
 * temporary directory.
 * @throws if another user could have written to it, because tests run its programs as root.
 */
export function cacheDirectory(): string {
  const { uid } = userInfo()
  const directory = resolve(process.env['SKEP_TEST_CACHE'] ?? join(tmpdir(), `skep-cache-${uid}`))
  mkdirSync(directory, { recursive: true, mode: 0o700 })
  const stats = lstatSync(directory)
  if (!stats.isDirectory() || stats.uid !== uid || (stats.mode & 0o077) !== 0) {
    throw new Error(`${directory} is not a private directory of this user: remove it`)
  }
  return directory
}

/** Environment variables that make npm, pip and Go keep their downloads and builds in `cacheDirectory`. */
export function toolCaches(): NodeJS.ProcessEnv {
  const directory = cacheDirectory()
  return {
    npm_config_cache: join(directory, 'npm'),
    npm_config_audit: 'false',
    PIP_CACHE_DIR: join(directory, 'pip'),
    GOPATH: join(directory, 'go'),
    GOCACHE: join(directory, 'go-build'),
  }
}

/**
 * Returns the path of a cached file, and builds the file if it is missing. Other processes wait for that build.
 * @param inputs everything that the content depends on. Other inputs give another file.
 * @param build gets an empty directory to work in, and returns the path of its result there.
 */
export function cachedFile(
  name: string,
  inputs: readonly string[],
  build: (scratch: string) => string,
): string {
  const key = createHash('sha256').update(JSON.stringify(inputs)).digest('hex').slice(0, 12)
  const path = join(cacheDirectory(), `${key}-${name}`)
  if (existsSync(path)) return path
  const lock = openSync(`${path}.lock`, 'w')
  const scratch = mkdtempSync(`${path}.`)
  try {
    // The lock belongs to the open file, so it outlasts `flock`.
    execFileSync('flock', ['0'], { stdio: [lock, 'ignore', 'inherit'] })
    if (!existsSync(path)) renameSync(build(scratch), path)
    return path
  } finally {
    closeSync(lock)
    rmSync(scratch, { recursive: true })
  }
}
