import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import type { Dockerd } from '../engines/dockerd.js'
import { ImageRoot } from './image.js'
import { findProgram } from '../needs.js'

/** Large packages that neither the build nor the programs need. Docker copies `node_modules` several times. */
const notForBuilds =
  /^(@?oxlint|@?oxfmt|@?typescript|@stryker-mutator|@babel|playwright|axe|rxjs|zod|caniuse|better-sqlite3\/(deps|build\/Release\/(obj|sqlite3)))|\.(map|d\.[cm]?ts)$/

/** The path at which the Dockerfile expects the build image's preinstalled dependencies. */
const packagesPath = 'opt/skep/node_modules'

/**
 * Builds two images from this machine's Node.js, because tests cannot reach a registry. `runtime` has Node.js, its
 * libraries and busybox. `build` adds npm and `packages` (this project's `node_modules`).
 */
export async function importNodeImages(
  dockerd: Dockerd,
  tags: { readonly build: string; readonly runtime: string },
  packages: string,
): Promise<void> {
  const root = new ImageRoot()
  try {
    root.add(process.execPath, '/usr/bin/node')
    // Shebang lines need `/usr/bin/env`.
    symlinkSync('/bin/env', join(root.path, 'usr/bin/env'))
    for (const directory of ['usr/local/bin', 'usr/lib/node_modules']) {
      mkdirSync(join(root.path, directory), { recursive: true })
    }
    importDirectory(dockerd, root.path, tags.runtime)
    const npm = dirname(dirname(realpathSync(program('npm'))))
    cpSync(npm, join(root.path, 'usr/lib/node_modules/npm'), { recursive: true })
    symlinkSync('/usr/lib/node_modules/npm/bin/npm-cli.js', join(root.path, 'usr/bin/npm'))
    mkdirSync(join(root.path, dirname(packagesPath)), { recursive: true })
    cpSync(packages, join(root.path, packagesPath), {
      recursive: true,
      verbatimSymlinks: true,
      filter: (source) => !notForBuilds.test(relative(packages, source)),
    })
    importDirectory(dockerd, root.path, tags.build)
  } finally {
    rmSync(root.path, { recursive: true, force: true })
  }
}

function importDirectory(dockerd: Dockerd, root: string, tag: string): void {
  const archive = `${root}.tar`
  output('tar', '-C', root, '--owner=0', '--group=0', '-cf', archive, '.')
  try {
    output(
      'docker',
      '--host',
      dockerd.host,
      'import',
      '--change',
      'ENV PATH=/usr/local/bin:/usr/bin:/bin',
      archive,
      tag,
    )
  } finally {
    rmSync(archive)
  }
}

function program(name: string): string {
  const path = findProgram(name)
  if (path === undefined) throw new Error(`${name} not found`)
  return path
}

function output(command: string, ...args: string[]): string {
  const done = spawnSync(command, args, { encoding: 'utf8', maxBuffer: 16 << 20 })
  if (done.status !== 0) throw new Error(`${command} ${args.join(' ')}: ${done.stderr}`)
  return done.stdout
}
