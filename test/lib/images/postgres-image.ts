// The users, paths and settings of the official images of PostgreSQL, from github.com/docker-library/postgres.
import { execFileSync } from 'node:child_process'
import { appendFileSync, chmodSync, chownSync, cpSync, mkdirSync, readdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import type { ImageConfig, ImageRoot } from './image.js'
import { installConda, unpackDebs } from './packages.js'

const entrypoint = join(process.cwd(), 'test/lib/images/app-images/postgres.sh')
const modules = [
  'plpgsql',
  'dict_snowball',
  'libpqwalreceiver',
  'amcheck',
  'pg_walinspect',
  'pg_stat_statements',
  'pgoutput',
]
const isProgram = (name: string) => /^(pg_.*|pgbench|postgres|initdb|psql|createdb|dropdb)$/.test(name)
const homeOf = (major: number) => `/usr/lib/postgresql/${major}`

/** Since version 18, the database is in a subdirectory of the volume. */
export function postgresPaths(major: number): { volume: string; data: string } {
  return major < 18
    ? { volume: '/var/lib/postgresql/data', data: '/var/lib/postgresql/data' }
    : { volume: '/var/lib/postgresql', data: `/var/lib/postgresql/${major}/docker` }
}

export function postgresConfig(major: number): ImageConfig {
  const { volume, data } = postgresPaths(major)
  return {
    Entrypoint: ['docker-entrypoint.sh'],
    Cmd: ['postgres'],
    Env: [
      `PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:${homeOf(major)}/bin`,
      'LANG=C.utf8',
      `PG_MAJOR=${major}`,
      `PGDATA=${data}`,
    ],
    Volumes: { [volume]: {} },
    ExposedPorts: { '5432/tcp': {} },
    StopSignal: 'SIGINT',
  }
}

/**
 * Adds PostgreSQL, its user and its entrypoint. Needs `apt`.
 * @param version `15` for Debian's, or a version of conda-forge, which needs `conda`.
 * @returns the paths of the programs.
 */
export function addPostgres(root: ImageRoot, version: string, scratch: string): string[] {
  const major = Number.parseInt(version)
  const home = homeOf(major)
  const isDebian = version === '15'
  const tree = unpackDebs(['gosu', ...(isDebian ? ['postgresql-15', 'postgresql-client-15'] : [])], scratch)
  if (!isDebian) installConda(join(tree, home), scratch, '--relocate-prefix', home, `postgresql=${version}`)

  const names = readdirSync(join(tree, home, 'bin')).filter(isProgram)
  const programs = names.map((name) => `${home}/bin/${name}`)
  for (const path of [...programs, ...modules.map((name) => `${home}/lib/${name}.so`), '/usr/sbin/gosu'])
    root.addFrom(tree, path)
  const share = isDebian ? '/usr/share/postgresql/15' : `${home}/share`
  cpSync(join(tree, share), join(root.path, share), {
    recursive: true,
    dereference: true,
    filter: (path) => !/\/(man|doc|info|terminfo|locale)$/.test(path),
  })
  mkdirSync(join(root.path, 'usr/share/zoneinfo'), { recursive: true })
  cpSync('/usr/lib/locale/C.utf8', join(root.path, 'usr/lib/locale/C.utf8'), { recursive: true })
  const locales = join(unpackDebs(['locales'], join(scratch, 'locales')), 'usr/share/i18n')
  const german = ['-i', 'de_DE', '-f', 'UTF-8', join(root.path, 'usr/lib/locale/de_DE.utf8')]
  execFileSync('localedef', german, { env: { ...process.env, I18NPATH: locales } })
  // The clients of conda-forge look for the socket in /tmp.
  const sockets = "unix_socket_directories = '/var/run/postgresql, /tmp'\n"
  if (!isDebian) appendFileSync(join(root.path, share, 'postgresql.conf.sample'), sockets)

  appendFileSync(join(root.path, 'etc/passwd'), 'postgres:x:999:999::/var/lib/postgresql:/bin/sh\n')
  appendFileSync(join(root.path, 'etc/group'), 'postgres:x:999:\n')
  for (const directory of ['/var/lib/postgresql', postgresPaths(major).volume, '/var/run/postgresql']) {
    mkdirSync(join(root.path, directory), { recursive: true })
    chownSync(join(root.path, directory), 999, 999)
    chmodSync(join(root.path, directory), 0o1777)
  }
  mkdirSync(join(root.path, 'docker-entrypoint-initdb.d'))
  root.add(entrypoint, '/usr/local/bin/docker-entrypoint.sh')
  symlinkSync('/usr/sbin/gosu', join(root.path, 'usr/local/bin/gosu'))
  return [...programs, '/usr/local/bin/docker-entrypoint.sh', '/usr/local/bin/gosu']
}
