import { execFile } from 'node:child_process'
import { loadLibc, type Libc } from '../../dataplane/netlink/libc.js'
import { openPorts, type OpenPort } from '../../dataplane/ports/open-ports.js'
import { sleep, type Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import type { PortConfig } from '../../model/spec/index.js'

/** How long a service may take that publishes ports, and one that may never listen. */
const publishedMs = 60_000
const otherMs = 10_000
/** The pause between two looks grows with the container's age, within these limits. */
const minPauseMs = 20
const maxPauseMs = 250

/**
 * Waits until all ports of its arguments (`tcp/1F90`), or any TCP port without arguments, are listened on. Sockets on
 * the loopback device do not count: the engine's DNS server has one. State 0A is LISTEN; 07 is a UDP socket.
 */
const script = `
looks=$1; shift
while [ "$looks" -gt 0 ]; do
  open=' '
  for file in tcp tcp6 udp udp6; do
    [ -r "/proc/net/$file" ] || continue
    while read -r _ local _ state _; do
      case "\${file%6} $state" in 'tcp 0A' | 'udp 07') ;; *) continue ;; esac
      case "$local" in
        ??????7F:* | 00000000000000000000000001000000:* | 0000000000000000FFFF0000??????7F:*) continue ;;
      esac
      open="$open\${file%6}/\${local##*:} "
    done < "/proc/net/$file"
  done
  missing=
  for port in "\${@:-tcp/}"; do
    case "$open" in *" $port"*) ;; *) missing=1 ;; esac
  done
  [ -n "$missing" ] || exit 0
  looks=$((looks - 1))
  sleep ${maxPauseMs / 1000}
done
`

/**
 * Resolves when a container accepts connections: on its published ports or, without any, on some TCP port. Resolves
 * also after a while, because a container need not listen, and when nobody can look.
 * @param sandbox path of the container's network namespace. The engine's PIDs may be others than ours.
 */
export async function untilListening(
  env: Env,
  sandbox: string,
  ports: readonly PortConfig[],
  signal: AbortSignal,
): Promise<void> {
  const wanted = ports.flatMap(({ Protocol = 'tcp', TargetPort: port = 0 }): OpenPort[] =>
    Protocol === 'sctp' ? [] : [{ protocol: Protocol === 'udp' ? 'udp' : 'tcp', port }],
  )
  const patienceMs = wanted.length > 0 ? publishedMs : otherMs
  const startMs = env.monotonicMs()
  try {
    const libc = await loadLibc()
    while (!isListening(libc, sandbox, wanted)) {
      const ageMs = env.monotonicMs() - startMs
      if (ageMs >= patienceMs) return
      await sleep(env, Math.min(minPauseMs + ageMs / 10, maxPauseMs), signal)
    }
  } catch (error) {
    signal.throwIfAborted()
    env.log.debug({ err: errorText(error) }, "cannot ask the kernel for a container's sockets; reading /proc")
    await runScript(sandbox, wanted, patienceMs, signal)
  }
}

function isListening(libc: Libc, sandbox: string, wanted: readonly OpenPort[]): boolean {
  if (wanted.length === 0) return openPorts(libc, sandbox, new Set(['tcp'])).length > 0
  const open = openPorts(libc, sandbox, new Set(wanted.map(({ protocol }) => protocol)))
  const names = new Set(open.map(nameOf))
  return wanted.every((port) => names.has(nameOf(port)))
}

/** `tcp/1F90` */
const nameOf = ({ protocol, port }: OpenPort): string =>
  `${protocol}/${port.toString(16).toUpperCase().padStart(4, '0')}`

/** For hosts where koffi does not load, or the kernel cannot list sockets. Each look costs some 10 ms of CPU time. */
function runScript(
  sandbox: string,
  wanted: readonly OpenPort[],
  patienceMs: number,
  signal: AbortSignal,
): Promise<void> {
  const looks = String(patienceMs / maxPauseMs)
  const args = [`--net=${sandbox}`, 'sh', '-c', script, 'sh', looks, ...wanted.map(nameOf)]
  return new Promise((resolve, reject) => {
    execFile('nsenter', args, { signal }, () => {
      if (signal.aborted) reject(signal.reason as Error)
      else resolve()
    })
  })
}
