// The host's own PostgreSQL filters by source address, like a firewall.
import { constants } from 'node:fs'
import { open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ignoring } from '../../../env/expected-errors.js'
import { listPrivateSources } from './rule.js'

/** Where the packages of Debian, Red Hat, Arch and Alpine keep `pg_hba.conf`. */
const directories = [
  'etc/postgresql',
  'etc/postgresql/*/*',
  'var/lib/pgsql/data',
  'var/lib/pgsql/*/data',
  'var/lib/postgres/data',
]
const maxBytes = 256 * 1024
/** The user `postgres` owns these directories, so they may hold anything. */
const ignoreMissing = ignoring('ENOENT', 'ENOTDIR', 'EACCES', 'ELOOP', 'ENXIO')

/** Returns the private IPv4 sources that the host's `pg_hba.conf` files name. */
export async function readPostgresSources(root = '/'): Promise<readonly string[]> {
  const found = await Promise.all(directories.map((pattern) => expand(root, pattern.split('/'))))
  const texts = await Promise.all(
    found.flat().map((path) => readStart(join(path, 'pg_hba.conf')).catch(ignoreMissing)),
  )
  return [...new Set(texts.flatMap((text = '') => parsePostgresSources(text)))]
}

function parsePostgresSources(text: string): readonly string[] {
  return text.split('\n').flatMap((line) => {
    const [kind = '', , , address = '', mask = ''] = line.trim().split(/\s+/)
    if (!kind.startsWith('host')) return []
    if (!/^\d+\./.test(mask)) return listPrivateSources(address)
    const bits = mask.split('.').map((byte) => Number(byte).toString(2).replaceAll('0', ''))
    return listPrivateSources(`${address}/${bits.join('').length}`)
  })
}

async function expand(path: string, [name, ...rest]: readonly string[]): Promise<readonly string[]> {
  if (name === undefined) return [path]
  const names = name === '*' ? ((await readdir(path).catch(ignoreMissing)) ?? []) : [name]
  return (await Promise.all(names.map((one) => expand(join(path, one), rest)))).flat()
}

async function readStart(path: string): Promise<string> {
  // Opening a named pipe would otherwise wait for a writer.
  const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK)
  try {
    const status = await file.stat()
    if (!status.isFile()) return ''
    const { buffer, bytesRead } = await file.read(Buffer.alloc(Math.min(status.size, maxBytes)))
    return buffer.toString('utf8', 0, bytesRead)
  } finally {
    await file.close()
  }
}
