import { arch, platform } from 'node:os'
import { WitnessRole } from '../../node/roles/witness.js'
import { admit, type AdmissionOptions } from '../../node/roles/witness-admission.js'
import { WitnessDirectory } from '../../node/roles/witness-directory.js'
import { bySignal, runInForeground } from '../foreground.js'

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
  const { env, stopping, stopped } = runInForeground(options.debug)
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
  const reason = await stopped
  await witness.stop()
  if (reason !== bySignal) throw reason
  report('stopped', membership.state.advertiseAddr)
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
