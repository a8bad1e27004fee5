// Images of real applications. Each holds BusyBox, a few programs and their libraries.
import { execFileSync } from 'node:child_process'
import {
  appendFileSync,
  chownSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { systemImages as shipped } from '../../../src/model/images/system-images.js'
import { cachedFile } from '../runner/cache.js'
import { request } from '../clients/http-client.js'
import { ImageRoot, type ImageConfig } from './image.js'
import { findProgram } from '../needs.js'
import { condaProgram, goEnvironment, unpackDebs } from './packages.js'
import { addPostgres, postgresConfig } from './postgres-image.js'
import { shippedImage, usesShippedImages } from './shipped-images.js'

const sources = join(process.cwd(), 'test/lib/images/app-images')

interface Recipe {
  /** Follows the application's official image, so that usual stack files work, and usual mistakes fail. */
  readonly config: ImageConfig
  /** Adds the files. `scratch` is an empty directory. */
  readonly fill: (root: ImageRoot, scratch: string) => void
}

const recipes = {
  traefik: {
    config: { Entrypoint: ['sh', '/bin/entrypoint'] },
    fill(root) {
      root.add(condaProgram('traefik', '3.7'), '/bin/traefik')
      root.add(join(sources, 'traefik.sh'), '/bin/entrypoint')
      // This program has no libraries, so `ldd` does not list the loader that it needs.
      root.add('/lib64/ld-linux-x86-64.so.2')
    },
  },
  prometheus: {
    config: {
      User: 'nobody',
      Volumes: { '/prometheus': {} },
      Cmd: ['prometheus', '--config.file=/etc/prometheus/prometheus.yml', '--storage.tsdb.path=/prometheus'],
    },
    fill(root, scratch) {
      addPrograms(root, unpackDebs(['prometheus'], scratch), ['/usr/bin/prometheus'])
      addUser(root, 'nobody', ['/prometheus'])
    },
  },
  nginx: {
    config: { Cmd: ['nginx', '-g', 'daemon off;'] },
    fill(root, scratch) {
      addPrograms(root, unpackDebs(['nginx'], scratch), ['/usr/sbin/nginx'])
      addUser(root, 'nginx', ['/var/lib/nginx'])
      root.add(join(sources, 'nginx.conf'), '/etc/nginx/nginx.conf')
    },
  },
  haproxy: {
    config: { Cmd: ['haproxy', '-W', '-db', '-f', '/usr/local/etc/haproxy/haproxy.cfg'] },
    fill: (root, scratch) => addPrograms(root, unpackDebs(['haproxy'], scratch), ['/usr/sbin/haproxy']),
  },
  /** Creates its database without flushing it, which is faster. */
  postgres: {
    config: {
      ...postgresConfig(15),
      Env: ['PGDATA=/var/lib/postgresql/data', 'POSTGRES_INITDB_ARGS=--no-sync --encoding UTF8'],
    },
    fill(root, scratch) {
      for (const path of addPostgres(root, '15', scratch))
        symlinkSync(path, join(root.path, 'bin', basename(path)))
    },
  },
  'postgres:15': postgresRecipe('15'),
  /** The same programs under another ID, as after a rebuild. */
  'postgres:15-bookworm': postgresRecipe('15'),
  'postgres:18.4': postgresRecipe('18.4'),
  'postgres:18.6': postgresRecipe('18.6'),
  mariadb: {
    config: { Entrypoint: ['docker-entrypoint.sh'], Cmd: ['mariadbd'], Volumes: { '/var/lib/mysql': {} } },
    fill(root, scratch) {
      const tree = unpackDebs(['mariadb-server-core', 'mariadb-client-core'], scratch)
      const programs = ['mariadb', 'mariadb-install-db', 'my_print_defaults', 'resolveip']
      addPrograms(root, tree, ['/usr/sbin/mariadbd', ...programs.map((name) => `/usr/bin/${name}`)])
      cpSync(join(tree, 'usr/share/mysql'), join(root.path, 'usr/share/mysql'), { recursive: true })
      addUser(root, 'mysql', ['/var/lib/mysql', '/run/mysqld'])
      root.add(join(sources, 'mariadb.sh'), '/bin/docker-entrypoint.sh')
    },
  },
  sqlite: {
    config: { Cmd: ['sleep', '1000000'], StopSignal: 'SIGKILL' },
    fill: (root, scratch) => addPrograms(root, unpackDebs(['sqlite3'], scratch), ['/usr/bin/sqlite3']),
  },
  redis: {
    config: {
      Entrypoint: ['docker-entrypoint.sh'],
      Cmd: ['redis-server', '--protected-mode', 'no'],
      WorkingDir: '/data',
      Volumes: { '/data': {} },
    },
    fill(root, scratch) {
      const tree = unpackDebs(['redis-server', 'redis-tools'], scratch)
      addPrograms(root, tree, ['/usr/bin/redis-server', '/usr/bin/redis-cli'])
      addUser(root, 'redis', ['/data'])
      root.add(join(sources, 'redis.sh'), '/bin/docker-entrypoint.sh')
      root.add('/usr/bin/getent', '/bin/getent')
    },
  },
  etcd: {
    config: { Cmd: ['etcd'] },
    fill(root, scratch) {
      addPrograms(root, unpackDebs(['etcd-server', 'etcd-client'], scratch), [
        '/usr/bin/etcd',
        '/usr/bin/etcdctl',
      ])
      root.add('/usr/bin/getent', '/bin/getent')
    },
  },
  gitea: {
    config: {
      Entrypoint: ['entrypoint'],
      Cmd: ['gitea', 'web'],
      Env: ['USER=git', 'GITEA_CUSTOM=/data/gitea', 'GITEA_WORK_DIR=/data/gitea'],
      Volumes: { '/data': {} },
    },
    fill(root, scratch) {
      root.add(condaProgram('gitea', '1.25'), '/bin/gitea')
      addPrograms(root, unpackDebs(['git'], scratch), ['/usr/bin/git'])
      addUser(root, 'git', ['/data'])
      root.add(join(sources, 'gitea.sh'), '/bin/entrypoint')
    },
  },
  /** lego and the docker CLI. */
  lego: {
    config: { Cmd: ['lego'] },
    fill(root, scratch) {
      addPrograms(root, unpackDebs(['lego'], scratch), ['/usr/bin/lego'])
      root.add(findProgram('docker') ?? 'docker', '/bin/docker')
    },
  },
  /** `lookup-glibc`, `lookup-musl` and `lookup-go`. Needs `musl` and `go`. */
  resolvers: {
    config: { Cmd: ['sh'] },
    fill(root, scratch) {
      const options = { cwd: scratch, env: goEnvironment() }
      execFileSync('gcc', ['-o', 'lookup-glibc', join(sources, 'lookup.c')], options)
      execFileSync('musl-gcc', ['-static', '-o', 'lookup-musl', join(sources, 'lookup.c')], options)
      execFileSync('go', ['build', '-o', 'lookup-go', join(sources, 'lookup.go')], options)
      for (const name of readdirSync(scratch)) root.add(join(scratch, name), `/bin/${name}`)
    },
  },
} satisfies Record<string, Recipe>

/** As in the official image, `sh` is dash. */
function postgresRecipe(version: string): Recipe {
  return {
    config: postgresConfig(Number.parseInt(version)),
    fill(root, scratch) {
      addPostgres(root, version, scratch)
      rmSync(join(root.path, 'bin/sh'))
      root.add('/bin/dash', '/bin/sh')
      root.add('/bin/bash')
    },
  }
}

export type AppImage = keyof typeof recipes

/**
 * Imports an image into the engine at `socketPath`, as `NAME:latest` unless the name has a tag. The first call on a
 * machine builds it, which needs `apt` or `conda`. The image is rebuilt when the code that builds images changes.
 */
export async function importAppImage(socketPath: string, name: AppImage): Promise<void> {
  const { config, fill }: Recipe = recipes[name]
  const files = [...readdirSync(sources), '../app-images.ts', '../image.ts', '../postgres-image.ts']
  const inputs = files.map((file) => readFileSync(join(sources, file), 'utf8'))
  const archive =
    name === 'traefik' && usesShippedImages
      ? shippedImage(shipped.traefik)
      : cachedFile(`${name.replace(':', '-')}.tar`, inputs, (scratch) => {
          const root = new ImageRoot()
          fill(root, scratch)
          return root.save(name.includes(':') ? name : `${name}:latest`, config, scratch)
        })
  const reply = await request({ socketPath }, 'POST', '/v1.41/images/load', {
    body: readFileSync(archive),
    headers: { 'Content-Type': 'application/x-tar' },
  })
  if (!reply.text.includes('Loaded image')) throw new Error(`import of ${name} failed: ${reply.text}`)
}

/**
 * Adds programs at their original paths, because some locate their data relative to them. Links in `/bin` put them on
 * the PATH.
 */
function addPrograms(root: ImageRoot, tree: string, paths: readonly string[]): void {
  for (const path of paths) {
    root.addFrom(tree, path)
    symlinkSync(path, join(root.path, 'bin', basename(path)))
  }
}

/** Adds a user, and empty directories that it owns. */
function addUser(root: ImageRoot, name: string, directories: readonly string[]): void {
  appendFileSync(join(root.path, 'etc/passwd'), `${name}:x:999:999::/tmp:/bin/sh\n`)
  appendFileSync(join(root.path, 'etc/group'), `${name}:x:999:\n`)
  for (const directory of directories) {
    mkdirSync(join(root.path, directory), { recursive: true })
    chownSync(join(root.path, directory), 999, 999)
  }
}
