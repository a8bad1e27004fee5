import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/**
 * The bundler defines this constant only in the standalone download of `skep`. That file belongs to no npm package, so
 * any `package.json` near it is unrelated.
 */
declare const downloadedVersion: string | undefined

/** Returns the nearest directory above the compiled files that has a `package.json`, or undefined for the download. */
export function packageDirectory(): string | undefined {
  return typeof downloadedVersion === 'string' ? undefined : installedDirectory()
}

export function packageVersion(): string {
  if (typeof downloadedVersion === 'string') return downloadedVersion
  const { version } = JSON.parse(readFileSync(join(installedDirectory(), 'package.json'), 'utf8')) as {
    version: string
  }
  return version
}

function installedDirectory(): string {
  let directory = dirname(fileURLToPath(import.meta.url))
  while (!existsSync(join(directory, 'package.json'))) {
    if (directory === dirname(directory))
      throw new Error("this file was copied out of Skep's package: install the package, or download skep")
    directory = dirname(directory)
  }
  return directory
}
