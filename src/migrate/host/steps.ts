// The migration steps that each host runs when the coordinating manager tells it to. Every step is safe to run again
// after a crash at any point.
import { certificateIdentity, parseCertificate } from '../../ca/index.js'
import { inTime } from '../../env/deadline.js'
import { sleep } from '../../env/env.js'
import { errorText, wrongState } from '../../model/errors.js'
import { Iptables } from '../../worker/dataplane/apply/iptables.js'
import { hostKernel } from '../../worker/dataplane/apply/host-kernel.js'
import { getNamespaceName } from '../../worker/dataplane/interface.js'
import { gatewayNetworkId } from '../../worker/dataplane/local-endpoint.js'
import { tolerating } from '../../client/client.js'
import {
  installUnits,
  isSocketOn,
  removeUnits,
  restartDockerd,
  socketAccess,
  startDaemons,
  stopDaemons,
  stopDockerd,
  tryEach,
} from '../../systemd/daemons.js'
import { execute, isActive, systemctl } from '../../systemd/systemd.js'
import { warnIfRefused, type DockerApi } from '../docker-api.js'
import { readDockerAddresses } from '../docker-state/node-files.js'
import type { HostStep, MigrationPlan } from '../protocol.js'
import { setAvailability } from '../swarm-objects.js'
import { protectVolumes, releaseVolumes, removeSkepNetworks, removeTasks } from './containers.js'
import type { HostContext } from './context.js'
import { readGatewayBridge, restoreGatewayBridge } from './gateway-bridge.js'
import { journalPath, readJournal, writeJournal, type HostJournal } from './journal.js'
import { removeLeftovers } from './leftovers.js'
import { probeAfterSwitch } from './network.js'
import { stageNode, type DockerNode } from './stage.js'
import {
  checkStandalone,
  mergeStandalone,
  resumeInOrder,
  surveyStandalone,
  suspendStandalone,
  type Standalone,
} from './standalone.js'

/** Runs one migration step on this host. Resolves with warnings for the user, if there are any. */
type Step = (host: HostContext, plan: MigrationPlan) => Promise<readonly string[] | void>

/**
 * Undoing a migration first pauses all nodes, so that Skep does not reschedule tasks as hosts leave. This is how long a
 * manager keeps trying. Giving up is safe, because a swarm without a leader cannot reschedule tasks anyway.
 */
const pauseTimeoutMs = 15_000
const retryMs = 250
const dockerdStopMs = 2000

export const hostSteps: Readonly<Record<HostStep, Step>> = {
  async prepare(host, plan) {
    await begin(host, plan)
    const node = await getDockerNode(host)
    const { nodeId } = certificateIdentity(parseCertificate(node.keys.credentials.certificatePem))
    // Prepare Skep's state directory. The host that coordinates the migration has already prepared its own.
    if (nodeId !== plan.coordinatorId) await stageNode(host.env, host.directories.staged, node, plan)
  },

  async 'stop-tasks'(host, plan) {
    await updateJournal(host, { hasStoppedTasks: true })
    await stopContainers(host, plan)
  },

  async 'stop-docker'({ env, directories }) {
    const stopped = stopDockerd()
    // Kill dockerd if it is slow to stop: a manager without a quorum waits 20 s for a leader. This is safe, because its
    // containers have already stopped.
    if ((await inTime(env, dockerdStopMs, stopped)) === undefined)
      await tryEach(() => systemctl('kill --signal=KILL docker.service'))
    await stopped
    await stopDaemons()
    await directories.save()
    await removeLeftovers(hostKernel, hostKernel)
  },

  async 'start-skep'(host) {
    if (host.directories.staged.containsCertificate) {
      // Stop the daemons again, in case a reboot since the previous step has restarted them.
      await stopDaemons()
      await installUnits(requireJournal(host).socketAccess)
      await host.directories.activate()
    }
    await startDaemons()
    await unlock(host, host.skepd)
  },

  // Containers without a swarm network start before the swarm is up, because one of them may be the VPN through which
  // this host reaches the other hosts.
  'start-containers': (host, plan) => resumeContainers(host, plan, ({ needsSwarm }) => !needsSwarm),

  'attach-containers': (host, plan) => resumeContainers(host, plan, ({ needsSwarm }) => needsSwarm),

  async 'check-containers'(host) {
    const { started } = requireJournal(host)
    return (await Promise.all(started.map((container) => checkStandalone(host.dockerd, container)))).flat()
  },

  'check-network': probeAfterSwitch,

  // The first step of an undo. Once the journal has the undo's plan, this host refuses further steps of the switch.
  async recall(host, plan) {
    if (!(await isActive('docker.service'))) await startDaemons('docker.service')
    await begin(host, plan)
  },

  async 'pause-skep'({ env, directories, skepd }) {
    if (!directories.skep.containsCertificate || !(await isActive('skepd.service'))) return
    const untilMs = env.monotonicMs() + pauseTimeoutMs
    for (;;) {
      const [err] = await tryEach(() => tolerating([503], setAvailability(skepd, 'all', ['active', 'pause'])))
      if (err === undefined) return
      if (env.monotonicMs() > untilMs)
        return env.log.warn({ err }, "could not pause the nodes of Skep's swarm")
      await sleep(env, retryMs)
    }
  },

  async 'leave-skep'(host, plan) {
    const { env, directories, dockerd, skepd } = host
    if (!directories.isSaved) return []
    await stopContainers(host, plan)
    if (await isActive('skepd.service')) await tolerating([503], skepd.send('POST', '/swarm/leave?force=1'))
    else {
      // skepd is not running, so it cannot leave the swarm itself. Delete its state and network directly, so
      // that the migration can be undone even if skepd is broken.
      await env.files.remove(directories.skep.path)
      await tryEach(
        () => execute('nft', ['delete', 'table', 'inet', 'skep']),
        // Deleting this namespace also deletes Skep's `docker_gwbridge` interface, whose name Docker needs for its
        // bridge.
        () => execute('ip', ['netns', 'delete', getNamespaceName(gatewayNetworkId)]),
        () => new Iptables(hostKernel).repair([]),
      )
    }
    await removeSkepNetworks(dockerd).catch(async (error: unknown) => {
      if (!errorText(error).includes('has active endpoints')) throw error
      // dockerd can keep counting a removed container until it restarts (moby/moby#43286). No container runs now.
      env.log.warn({ err: error }, 'dockerd has stale endpoints; restarting it')
      await restartDockerd()
      await removeSkepNetworks(dockerd)
    })
    const { gatewayBridge } = requireJournal(host)
    if (gatewayBridge === undefined) return []
    return warnIfRefused(
      'docker_gwbridge has lost its settings',
      restoreGatewayBridge(dockerd, gatewayBridge),
    )
  },

  async 'start-docker'(host) {
    const { env, directories } = host
    if (directories.isSaved) {
      await stopDockerd()
      const failures = await removeUnits()
      if (isSocketOn()) throw new Error(`could not give the socket back: ${failures.join('; ')}`)
      await directories.restore()
    }
    await startDaemons().catch((error: unknown) => {
      env.log.warn({ err: error }, 'could not start both daemons; starting dockerd alone')
      return startDaemons('docker.service')
    })
    await unlock(host, host.dockerd)
    if (host.keys.unlockKeys.length === 0 || (await canCreateSwarmNetworks(host.dockerd))) return
    await stopDockerd()
    throw new Error('dockerd lost its swarm networks when it was unlocked, and must start again')
  },

  async clean({ env, settings, directories, dockerd }, { goal }) {
    await releaseVolumes(dockerd)
    if (goal === 'finish') await env.files.remove(directories.saved)
    // Delete this host's migration journal first. On the coordinator, the same directory holds the progress file, which
    // makes this step run again after a crash.
    await env.files.remove(journalPath(settings.directory))
    await env.files.remove(settings.directory)
  },
}

/** @throws {SwarmError} FailedPrecondition if this host is not in Docker's swarm, or is locked. */
export async function getDockerNode({ env, directories, keys }: HostContext): Promise<DockerNode> {
  const addresses = readDockerAddresses(env.files, directories.ofDockerSwarm)
  if (addresses === undefined) throw wrongState("this host is not in Docker's swarm")
  return { keys: await keys.mustOpenDocker(), addresses }
}

/** Unlocks a daemon, if it is a locked manager. */
export async function unlock({ keys }: HostContext, daemon: DockerApi): Promise<void> {
  for (const UnlockKey of keys.unlockKeys) {
    // Tries every known key, and ignores the errors for a wrong key and for a daemon that is not locked.
    await tolerating([400, 401, 409, 503], daemon.send('POST', '/swarm/unlock', { UnlockKey }))
  }
}

/**
 * Detects a race in dockerd (`UnlockSwarm`, seen in 28.5): after an unlock, its network layer may think that swarm mode
 * is inactive, and all tasks then fail until dockerd restarts. We test for it by asking for a swarm network and looking
 * at the error. The network name is deliberately invalid, so nothing is created.
 */
function canCreateSwarmNetworks(dockerd: DockerApi): Promise<boolean> {
  return dockerd
    .send('POST', '/networks/create', { Name: 'skep probe', Driver: 'bridge', Scope: 'swarm' })
    .then(
      () => true,
      (error: unknown) => !errorText(error).includes('when swarm is not active'),
    )
}

/** Removes the tasks' containers, and suspends all others. */
async function stopContainers(host: HostContext, plan: MigrationPlan): Promise<void> {
  const { dockerd } = host
  const suspended = mergeStandalone(
    requireJournal(host).suspended,
    (await surveyStandalone(dockerd)).containers,
  )
  await updateJournal(host, { suspended })
  await Promise.all([removeTasks(dockerd, plan.graceSeconds), suspendStandalone(dockerd, suspended)])
}

async function resumeContainers(
  host: HostContext,
  { goal }: MigrationPlan,
  isDue: (container: Standalone) => boolean,
): Promise<readonly string[]> {
  const { env, dockerd, skepd } = host
  const { suspended, started } = requireJournal(host)
  const swarm = goal === 'undo' ? dockerd : skepd
  const { running, warnings } = await resumeInOrder(env, dockerd, swarm, suspended.filter(isDue))
  await updateJournal(host, {
    suspended: suspended.filter((container) => !isDue(container)),
    started: [...started, ...running],
  })
  return warnings
}

/**
 * Runs before anything is stopped. Saves the migration plan in this host's journal, and protects the tasks' anonymous
 * volumes from deletion.
 */
async function begin(
  { env, settings, dockerRoot, dockerd }: HostContext,
  plan: MigrationPlan,
): Promise<void> {
  const before = readJournal(env.files, settings.directory)
  const gatewayBridge = before?.gatewayBridge ?? (await readGatewayBridge(dockerd))
  await writeJournal(env.files, settings.directory, {
    plan,
    dockerRoot,
    socketAccess: before?.socketAccess ?? (await socketAccess()),
    ...(gatewayBridge !== undefined && { gatewayBridge }),
    suspended: before?.suspended ?? [],
    started: [],
    hasStoppedTasks: before?.hasStoppedTasks ?? false,
  })
  await protectVolumes(dockerd, plan.id)
}

function requireJournal({ env, settings }: HostContext): HostJournal {
  const journal = readJournal(env.files, settings.directory)
  if (journal === undefined) throw wrongState(`${journalPath(settings.directory)} is missing`)
  return journal
}

/** Updates fields of this host's journal on disk. */
function updateJournal(host: HostContext, changes: Partial<HostJournal>): Promise<void> {
  return writeJournal(host.env.files, host.settings.directory, { ...requireJournal(host), ...changes })
}
