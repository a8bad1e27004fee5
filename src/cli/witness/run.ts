import { arch, platform } from 'node:os'
import { pino } from 'pino'
import { systemEnv } from '../../env/system.js'
import { withSystemIo } from '../../env/system-io.js'
import { WitnessRole } from '../../node/roles/witness.js'
import { admit, type AdmissionOptions } from '../../node/roles/witness-admission.js'
import { WitnessDirectory } from '../../node/roles/witness-directory.js'

interface WitnessOptions extends AdmissionOptions {
  readonly dataRoot: string
  readonly hostname: string
  readonly format: 'text' | 'json'
  readonly debug: boolean
}

/** Maps the architecture names of Node.js to those of the kernel, which engines report. */
const machines: Readonly<Record<string, string>> = { x64: 'x86_64', arm64: 'aarch64', arm: 'armv7l' }

interface WitnessEvent {
  readonly event: 'started' | 'session' | 'stopped'
  readonly nodeId: string
  readonly addr: string
  readonly memoryBytes: number
}

/**
 * Runs a witness until a signal stops it.
 * @throws {Error} if the witness cannot join or cannot continue.
 */
export async function runWitness(options: WitnessOptions): Promise<void> {
  const env = withSystemIo(
    systemEnv(pino({ level: options.debug ? 'debug' : 'warn', base: null }, pino.destination(2))),
  )
  const stopping = new AbortController()
  const ended = new Promise<Error>((resolve) => {
    stopping.signal.addEventListener('abort', () => resolve(stopping.signal.reason as Error), {
      once: true,
    })
  })
  stopOnSignals(stopping)
  const directory = new WitnessDirectory(env.files, options.dataRoot)
  const membership = await admit(env, directory, options, stopping.signal)
  const { nodeId } = membership
  const report = (event: WitnessEvent['event'], addr: string) => {
    const reported = { event, nodeId, addr, memoryBytes: process.memoryUsage.rss() }
    console.log(options.format === 'json' ? JSON.stringify(reported) : eventLine(reported))
  }
  const witness = new WitnessRole(env, membership, {
    directory,
    description: {
      Hostname: options.hostname,
      Platform: { Architecture: machines[arch()] ?? arch(), OS: platform() },
    },
    onSession: () => report('session', membership.state.advertiseAddr),
    onEnded: (error) => stopping.abort(error),
  })
  await witness.start()
  report('started', membership.state.listenAddr)
  const reason = await ended
  await witness.stop()
  if (reason !== bySignal) throw reason
  report('stopped', membership.state.advertiseAddr)
}

const bySignal = new Error('a signal ends this')

/** The first SIGINT or SIGTERM starts a clean shutdown. A second one exits at once. */
function stopOnSignals(stopping: AbortController): void {
  const onSignal = () => {
    if (stopping.signal.aborted) process.exit(1)
    stopping.abort(bySignal)
  }
  process.on('SIGINT', onSignal)
  process.on('SIGTERM', onSignal)
}

function eventLine({ event, nodeId, addr, memoryBytes }: WitnessEvent): string {
  const memory = `${Math.round(memoryBytes / 2 ** 20)} MiB`
  switch (event) {
    case 'started':
      return `witness ${nodeId} listens on ${addr} (${memory})`
    case 'session':
      return `the managers see the witness (${memory})`
    case 'stopped':
      return 'the witness stops'
    default:
      return event satisfies never
  }
}
