import { handle } from '../../../wire/rpc/index.js'
import type { WorkerContext, WorkerPart } from '../../../worker/agent/part.js'
import { backupCalls } from '../calls.js'
import type { Watchdog } from './alarms.js'
import type { ResticSandbox } from './container.js'
import { engineFreezer, type Freezer } from './freezer.js'
import { Leases } from './leases.js'
import { NodeBackups } from './node-backups.js'
import { Pauses } from './pauses.js'
import { processWatchdog } from './watchdog.js'

/** The dependencies on the host, which simulations replace. */
interface HostTools {
  readonly sandbox?: ResticSandbox | undefined
  readonly freezer?: Freezer
  readonly watchdog?: Watchdog
}

/**
 * The worker's side of backups. It handles the leader's calls. Its `gate` makes the agent wait before it starts or
 * stops a task whose data is paused for a backup, and before it starts a task whose failover lease is not valid.
 */
export function backupsOnWorker(context: WorkerContext, tools: HostTools = {}): WorkerPart {
  const { sandbox, freezer = engineFreezer(context.engine), watchdog = processWatchdog(context) } = tools
  const pauses = new Pauses(context, freezer, watchdog)
  const leases = new Leases(context, watchdog)
  const backups = new NodeBackups(context, sandbox)
  return {
    calls: (volumes) => [
      ...backups.calls(volumes),
      handle(backupCalls.savePaused, (args, { signal }) => backups.savePaused(pauses, args, signal)),
      handle(backupCalls.offerLeases, () => {
        leases.renewSoon()
        return null
      }),
    ],
    start() {
      pauses.start()
      leases.start()
    },
    gate: {
      async pass(task, step, signal) {
        await pauses.waitUntilResumed(task, signal)
        if (step === 'start') await leases.admit(task, signal)
        signal.throwIfAborted()
      },
      hasPaused: (task) => pauses.covers(task),
    },
  }
}
