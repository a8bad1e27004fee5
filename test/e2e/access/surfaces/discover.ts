// Finds what Skep's processes really have on a host, by asking the kernel.
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import type { Host } from '../../../lib/hosts/host.js'

/** A process, a file or a listening socket. */
export interface Surface {
  /** As `docs/contributing/threat-model.md` writes it: `uid 0`, `/run/skep`, `tcp 127.0.0.1:2375` or `unix @name`. */
  readonly name: string
  /** The argument for `try.pl`. Absent if the test cannot try it. */
  readonly target?: string
}

/** Reads something of a process. Returns undefined if the process or its descriptor is gone. */
function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read()
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}

const linkOf = (host: Host, path: string) => unlessGone(() => readlinkSync(host.path(path)))

/** Returns the host's pids of all processes whose program matches. */
export function pidsOf(host: Host, program: RegExp): readonly string[] {
  return readdirSync(host.path('/proc')).filter(
    (pid) => /^\d+$/.test(pid) && program.test(linkOf(host, `/proc/${pid}/exe`) ?? ''),
  )
}

/** Returns a surface for each process, named by its uids and gids. */
export function processes(host: Host, pids: readonly string[]): readonly Surface[] {
  return pids.flatMap((pid) => {
    const status = unlessGone(() => readFileSync(host.path(`/proc/${pid}/status`), 'utf8')) ?? ''
    const ids = (status.match(/^[UG]id:.*/gm) ?? []).flatMap((line) => line.match(/\d+/g) ?? [])
    return [...new Set(ids)].map((id) => ({ name: `uid ${id}`, target: `pid ${pid}` }))
  })
}

/** Returns every path in these directories, and the directories themselves. */
export async function pathsIn(host: Host, ...directories: readonly string[]): Promise<readonly string[]> {
  return (await host.exec('find', ...directories, '-ignore_readdir_race')).trim().split('\n')
}

/** Returns the paths that the processes have open, wherever they are. That includes all files that they lock. */
export function openPaths(host: Host, pids: readonly string[]): readonly string[] {
  return pids.flatMap((pid) =>
    (unlessGone(() => readdirSync(host.path(`/proc/${pid}/fd`))) ?? [])
      .map((fd) => linkOf(host, `/proc/${pid}/fd/${fd}`) ?? '')
      .filter((path) => /^\/(?!$|proc\/|sys\/|dev\/(null|net\/tun)$)/.test(path)),
  )
}

/** Returns the listening sockets of the processes, in all network namespaces of the host. */
export async function listeners(host: Host, pids: readonly string[]): Promise<readonly Surface[]> {
  const namespaces = new Map(
    pidsOf(host, /./).map((pid) => [linkOf(host, `/proc/${pid}/ns/net`), `/proc/${pid}/ns/net`]),
  )
  const named = readdirSync(host.path('/run/netns')).map((name) => `/run/netns/${name}`)
  const ofHost = namespaces.get(linkOf(host, '/proc/1/ns/net'))
  const surfaces: Surface[] = []
  for (const namespace of [...namespaces.values(), ...named]) {
    const listed = await host.exec('nsenter', `--net=${namespace}`, 'ss', '-Hlnptuwx').catch(() => '')
    for (const line of listed.split('\n')) {
      if (!pids.some((pid) => line.includes(`pid=${pid},`))) continue
      const [kind = '', , , , address = ''] = line.split(/\s+/)
      if (kind.startsWith('u_')) {
        // A relative path, or one through a descriptor, is in the data root, where `pathsIn` finds it.
        if (address.startsWith('@')) surfaces.push({ name: `unix ${address}` })
        else if (/^\/(?!proc\/)/.test(address)) surfaces.push({ name: address, target: address })
        continue
      }
      const name = `${kind} ${address}`
      const isReachable = kind === 'tcp' && namespace === ofHost && /^(\*|[\d.]+):/.test(address)
      surfaces.push({ name, ...(isReachable && { target: name.replace('*', '127.0.0.1') }) })
    }
  }
  return surfaces
}
