import { existsSync, readdirSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { packageDirectory, packageVersion } from '../../env/package-version.js'
import { compareVersions } from '../../model/api-version.js'
import type { HostInventory } from './facts.js'

/** A package that `npm run package` has built, or that a host can build. */
export interface PackageFile extends Pick<HostInventory, 'format' | 'architecture' | 'release'> {
  readonly path: string
  /** If the file does not exist, the Git clone from which the host builds it. */
  readonly source?: string
}

/** Each host keeps its package here, so that a manager has one for the next host. */
export const packageCache = '/var/cache/skep'

export const packageRemedy =
  'Download the package from a release of Skep, or build it with "npm run package" on such a host. Then name it with --package'

/**
 * Lists packages. By default, these are the ones that this copy of the source has built, or that this host was
 * installed from, and then those that a host can build. The current directory does not count, because it may be
 * somebody else's project.
 * @param given files or directories.
 * @throws {Error} if one of them does not exist, or has no package.
 */
export function findPackages(given: readonly string[] = []): readonly PackageFile[] {
  const packagesAt = (path: string) =>
    packagesAmong(statSync(path).isDirectory() ? readdirSync(path).map((name) => join(path, name)) : [path])
  if (given.length === 0) {
    const source = packageDirectory()
    const directories = source === undefined ? [packageCache] : [join(source, 'build/packages'), packageCache]
    return [...directories.filter(existsSync).flatMap(packagesAt), ...buildablePackages(source)]
  }
  return given.flatMap((path) => {
    if (statSync(path, { throwIfNoEntry: false }) === undefined)
      throw new Error(`${path} does not exist. ${packageRemedy}`)
    const found = packagesAt(path)
    if (found.length === 0) throw new Error(`${path} has no package with a name such as skep_0.1.0_amd64.deb`)
    return found
  })
}

function buildablePackages(source: string | undefined): readonly PackageFile[] {
  if (source === undefined || !existsSync(join(source, '.git'))) return []
  const names = ['amd64', 'arm64'].map(
    (architecture) => `skep_${packageVersion().replace('-', '~')}_${architecture}.deb`,
  )
  return packagesAmong(names).map((file) => ({ ...file, source }))
}

/** Recognizes packages by their names. */
export function packagesAmong(paths: readonly string[]): readonly PackageFile[] {
  const patterns = { deb: /^skep_(\d[\w.~+-]*)_(\w+)\.deb$/, rpm: /^skep-(\d[\w.~+]*)-\d+\.(\w+)\.rpm$/ }
  return paths.flatMap((path) => {
    const format = path.endsWith('.deb') ? 'deb' : 'rpm'
    const [, version, architecture = ''] = patterns[format].exec(basename(path)) ?? []
    return version === undefined ? [] : { path, format, architecture, release: version.replace('~', '-') }
  })
}

/** Negative if `a` is older. `1.0.0-rc.1` is older than `1.0.0`. */
export function compareReleases(a: string, b: string): number {
  const [[left = '', leftTag], [right = '', rightTag]] = [a.split(/-(.*)/), b.split(/-(.*)/)]
  if (left !== right) return compareVersions(left, right)
  if (leftTag === undefined || rightTag === undefined) return Number(!leftTag) - Number(!rightTag)
  return leftTag.localeCompare(rightTag, 'en', { numeric: true })
}

export const findNewest = (files: readonly PackageFile[]): PackageFile | undefined =>
  files.toSorted((a, b) => compareReleases(b.release, a.release))[0]

/**
 * Chooses the package for a host.
 * @param release by default, the newest one that fits.
 * @returns the package, or the obstacle.
 */
export function choosePackage(
  host: HostInventory,
  files: readonly PackageFile[],
  release?: string,
): PackageFile | string {
  const { format, architecture } = host
  if (format === '')
    return 'it has neither apt nor dnf. Install Skep there by hand: see docs/reference/install.md'
  const fitting = files.filter((file) => file.format === format && file.architecture === architecture)
  return (
    findNewest(fitting.filter((file) => file.release === (release ?? file.release))) ??
    `there is no .${format} of Skep${release === undefined ? '' : ` ${release}`} for ${architecture}. ${packageRemedy}`
  )
}
