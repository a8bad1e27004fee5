import { closeSync, openSync, write, writeSync } from 'node:fs'
import { promisify } from 'node:util'
import { errorText } from '../../../model/errors.js'
import { parseIpCommand } from '../netlink/ip-commands.js'
import { loadLibc, type Libc } from '../netlink/libc.js'
import { RouteChanges } from '../netlink/route-changes.js'
import { namespacePath } from './kernel.js'
import { HostPrograms, ProgramError, type Programs } from './programs.js'

interface Kernel {
  readonly libc: Libc
  readonly routes: RouteChanges
}

/**
 * The system call bindings, shared by the whole process to limit thread use. Resolves to undefined if the FFI library
 * koffi does not load.
 */
let kernel: Promise<Kernel | undefined> | undefined

/**
 * Implements the frequent commands of `ip`, `bridge` and `sysctl` with system calls, without starting a process. Runs
 * the real program for all other commands, and on hosts where koffi does not load.
 */
export class DirectPrograms implements Programs {
  readonly #programs: Programs

  constructor(programs: Programs = new HostPrograms()) {
    this.#programs = programs
  }

  async run(program: string, args: readonly string[], input = ''): Promise<string> {
    kernel ??= loadLibc().then(
      (libc) => ({ libc, routes: new RouteChanges(libc, namespacePath) }),
      () => undefined,
    )
    const loaded = await kernel
    const command = [program, ...args].join(' ')
    const work = loaded && (changeLinks(loaded, command, input) ?? writeSysctls(loaded, command))
    if (work === undefined) return this.#programs.run(program, args, input)
    const failures = await work.catch((error: unknown) => [errorText(error)])
    if (failures.length > 0) throw new ProgramError(command, '', 1, failures.join('\n'))
    return ''
  }
}

/**
 * The result of running a command through system calls: a promise of one error message per failed operation. Undefined
 * if the command is not implemented here, so the real program must be run.
 */
type Work = Promise<readonly string[]> | undefined

function changeLinks({ routes }: Kernel, command: string, input: string): Work {
  const [, namespace, words] = /^(?:ip|bridge)(?: -n (\S+))? (.+)$/.exec(command) ?? []
  if (words === undefined) return undefined
  const deleted = /^link delete dev (\S+)$/.exec(words)?.[1]
  if (deleted !== undefined) return routes.deleteLink(namespace, deleted).then(() => [])
  const isBatch = words === '-force -batch -'
  const lines = isBatch ? input.trimEnd().split('\n') : [words]
  const commands = lines.flatMap((line) => parseIpCommand(line) ?? [])
  if (commands.length < lines.length) return undefined
  return routes
    .run(namespace, commands)
    .then((failures) =>
      [...failures].map(([at, reason]) => (isBatch ? `${reason}\nin "${lines[at]}"` : reason)),
    )
}

/** Sysctls that the kernel sets without taking a lock. Writing other ones may block the thread. */
const lockFree = /\.(rp_filter|route_localnet|send_redirects|proxy_arp|proxy_delay|accept_dad)$/

function writeSysctls({ libc }: Kernel, command: string): Work {
  const [, path, settings] = /^(?:nsenter --net=(\S+) )?sysctl -q -w (.+)$/.exec(command) ?? []
  return settings === undefined ? undefined : writeAll(libc, path, settings.split(' '))
}

async function writeAll(
  libc: Libc,
  path: string | undefined,
  settings: readonly string[],
): Promise<string[]> {
  const failures: string[] = []
  for (const setting of settings) {
    const [key = '', value = ''] = setting.split('=')
    let fd: number | undefined
    try {
      fd = libc.inNamespace(path, () => openSync(`/proc/sys/${key.replaceAll('.', '/')}`, 'r+'))
      if (lockFree.test(key)) writeSync(fd, value)
      else await promisify(write)(fd, value)
    } catch (error) {
      failures.push(`${key}: ${errorText(error)}`)
    } finally {
      if (fd !== undefined) closeSync(fd)
    }
  }
  return failures
}
