import { Command, type CommandUnknownOpts, InvalidArgumentError, Option } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import { hasContext } from '../../client/contexts.js'
import { chooseContext, hasSkepd, usesLocalEngine } from '../../client/endpoint.js'
import { loadAll, type Loader } from '../../env/loader.js'
import { toEnvironment } from '../../model/backups/backups.js'
import { errorText } from '../../model/errors.js'
import { infoShape, versionShape } from '../../client/responses.js'
import { formatIp, parseIp } from '../../model/networks/ip.js'
import { isDestination } from '../../model/nodes/ssh-destination.js'
import { parseDurationMs } from '../../model/text/duration.js'
import { formatOption, hostOption, collectRepeated } from '../flags.js'
import { setFailure, setOutcome } from '../outcome.js'
import { readKeyFile } from '../key-file.js'
import {
  connect,
  findTarget,
  getTarget,
  printSwarmName,
  useNewContext,
  useTarget,
  type TargetOptions,
} from '../target.js'
import { HostAdder } from './add.js'
import type { PlanImage } from './images.js'
import { findPackages } from './packages.js'
import { HostPatcher } from './patch.js'
import type { TargetAccess } from './rebuild.js'
import { removeHost } from './remove.js'
import { upgradeHosts, upgradeImages } from './upgrade.js'
import { readTextFile } from '../../client/user-file.js'

const defaultContext = 'skep'

export function newHostCommand(
  features: readonly { readonly upgrade?: Loader<PlanImage> }[],
): CommandUnknownOpts {
  const hostCommand = new Command('host')
    .description(
      'Uses your own ssh, with its keys and settings, as root or as a user with sudo. Each command says what it will do, and asks first.',
    )
    .option(
      '--package <FILE>',
      'A .deb or .rpm of Skep, or a directory with some. Can be repeated (default: those of `npm run package`, or this host’s, or each host builds one)',
      collectRepeated,
    )
    .option('-y, --yes', 'Do not ask', false)
    .option('--dry-run', 'Only show the plan', false)
    .addOption(hostOption())
    .addOption(formatOption('Text for people, or the plan as JSON'))
    .helpCommand(false)

  hostCommand
    .command('add')
    .summary('Install Skep on hosts, and start or join a swarm')
    .description(
      `Checks each host, such as admin@203.0.113.1, and installs Skep there. If Docker is missing, it installs that too.
The hosts join the swarm that Skep talks to. Without one, or with a new name in --context, the first host
starts a swarm, and this machine gets a Docker context for it. Docker's current context stays.
As soon as it has added three hosts, they become managers. A new swarm encrypts all traffic between its hosts.

With --restore, the hosts take the place of a lost swarm. They get its services, built images, certificates and data,
and its context. The command says which DNS records to change.

A host in Docker's swarm mode only gets the package, for 'skep migrate'. A second run changes nothing.
Ends with 'skep doctor --all', and exits with 1 if a check fails.`,
    )
    .argument('<USER@HOST...>', '', addDestination)
    .option('--worker', 'Never make these hosts managers', false)
    .option('--no-encrypt', 'Do not encrypt the traffic of a new swarm, because its network is private')
    .option(
      '--advertise-addr <IP>',
      'The address of a new swarm’s first host (default: the one that ssh reaches)',
      (text) => {
        const ip = parseIp(text)
        if (ip === undefined) throw new InvalidArgumentError('It must be an IP address.')
        // The plan compares addresses as text, and an IPv6 address has many spellings.
        return formatIp(ip)
      },
    )
    .option('--restore <URL>', "Rebuild a lost swarm from the target of 'skep backup target'")
    .option('--key-file <FILE>', 'With --restore, the file with the key of the backups')
    .option('--credentials <FILE>', 'With --restore, the file with the credentials of the target')
    .action(async (destinations, { worker, advertiseAddr, encrypt, ...flags }) => {
      const options: ReturnType<typeof hostCommand.opts> & TargetOptions = hostCommand.opts()
      if (options.context === 'default')
        throw new Error('the context "default" is this machine: leave out --context')
      const restore = readRestoreFiles({ ...options, ...flags })
      const { host, context }: TargetOptions = restore ?? (await chooseSwarm(options))
      const newContext = context === undefined || hasContext(context, process.env) ? undefined : context
      if (newContext !== undefined && !/^[a-z\d][\w.+-]+$/i.test(newContext))
        throw new Error(`"${newContext}" is no valid name for a context: use one such as staging`)
      // Do not connect through a new context or that of a lost swarm, because neither reaches a daemon yet.
      const awaited = restore?.context ?? newContext
      if (awaited !== undefined) useNewContext(awaited, options.format)
      const target = awaited === undefined ? useTarget({ ...options, host, context }) : undefined
      if (!options.dryRun) printSwarmName(target?.name ?? `${awaited} (ssh://${destinations[0]})`)
      const manager = target === undefined ? undefined : connect()
      const packages = findPackages(options.package)
      const adder = new HostAdder(manager, {
        ...options,
        packages,
        newContext,
        advertiseAddr,
        onlyWorkers: worker,
        encrypt,
        restore,
      })
      process.exitCode = await adder.run(destinations, awaited ?? target?.context)
      if (process.exitCode !== 0)
        setFailure(new Error('the hosts are added, but a check has failed: see standard error'))
      if (newContext !== undefined && hasContext(newContext, process.env))
        console.error(
          `To reach this swarm, run 'skep --context ${newContext} status' or 'docker --context ${newContext} node ls'.`,
        )
    })

  hostCommand
    .command('upgrade')
    .summary('Upgrade Skep on all nodes, in the safe order')
    .description(
      `Installs the newest package on one node at a time: the managers with the leader last, then the workers. Containers
keep running. After each node, it waits until the node is back and 'skep status' has no problem. Otherwise it stops.
A second run continues with the nodes that are left.

Then it updates the images that Skep runs by itself: Traefik for 'skep http', and restic for backups.`,
    )
    .option(
      '--images',
      'Only update the images of Traefik and restic. Needs neither a package nor ssh',
      false,
    )
    .action(async ({ images }) => {
      const options = {
        ...hostCommand.opts(),
        imagePlanners: await loadAll(features.map(({ upgrade }) => upgrade)),
      }
      const manager = connect()
      await (images
        ? upgradeImages(manager, options)
        : upgradeHosts(manager, findPackages(options.package), options))
    })

  hostCommand
    .command('patch')
    .summary("Install the system's updates on all nodes, and reboot where necessary")
    .description(
      `Updates one node at a time with apt: the workers, and then the managers with the leader last. It keeps the
configuration files that you have changed, removes no package, and leaves Skep to 'skep host upgrade'.

Programs that still run replaced files are restarted, or else the node reboots. A node is drained only for a reboot or
a restart of Docker, and a manager reboots only if the others keep the quorum. Services with data wait for their node.
After each node, the command waits until it is back and 'skep status' has no problem. Otherwise it stops. At the end, it
runs 'skep rebalance'.

After an error or Ctrl+C, it ends the drain before it exits.
A second run continues. Even a dry run updates apt's lists. Exits with 1 if some node is not patched.`,
    )
    .option(
      '--move-data',
      'Before a drain, move the data of running services to a node that is already patched',
    )
    .option('--no-move-data', 'Let services with data wait for their node (default)')
    .option('--timeout <DURATION>', 'How long to wait for a node to return, and for a green status', '15m')
    .addOption(new Option('--finish', "Only end this manager's drain, after its reboot").hideHelp())
    .action(async ({ moveData, timeout, finish }) => {
      const options = hostCommand.opts()
      if (options.package !== undefined) throw new Error('"patch" does not install Skep: leave out --package')
      const patcher = new HostPatcher(connect(), {
        ...options,
        moveData: moveData === true,
        timeoutMs: parseDurationMs(timeout),
      })
      if (finish) setOutcome({ steps: [], notes: [], obstacles: [] })
      await (finish ? patcher.finish() : patcher.run())
    })

  hostCommand
    .command('rm')
    .summary('Move everything off a node, and take it out of the swarm')
    .description(
      `Drains the node and moves its data, as 'skep drain --move-data --wait' does. Then it demotes the node, lets it leave,
and removes it. A worker takes a manager's place if that gives the swarm three. If your Docker context names the host, it
gets another manager. NODE is a name, an address or USER@HOST.

If some data cannot move, the node stays. The command deletes no volume. A second run continues.

With --lost, it restores each stack's data from the backups instead, and then removes the node. It exits with 1 if a
service still lacks data, or does not run on it.`,
    )
    .argument('<NODE>')
    .option('--lost', 'The host is gone for good: restore its data on other nodes', false)
    .option('--replace', 'With --lost, restore data even if another node still has files of it', false)
    .action(async (name, { lost, replace }) => {
      if (replace && !lost) throw new Error('--replace needs --lost')
      const options = hostCommand.opts()
      if (options.package !== undefined) throw new Error('"rm" installs nothing: leave out --package')
      await removeHost(connect(), name, getTarget().context, { ...options, lost, replace })
    })

  return hostCommand
}

/** Reads the files of `--restore`, before any host changes. @throws {Error} if a flag or a file is invalid. */
function readRestoreFiles(
  flags: TargetOptions & Partial<Record<'restore' | 'keyFile' | 'credentials', string>>,
): { readonly source: TargetAccess; readonly context: string } | undefined {
  const { restore: url, keyFile } = flags
  if (url === undefined) {
    if ((keyFile ?? flags.credentials) !== undefined)
      throw new Error('--key-file and --credentials need --restore URL')
    return undefined
  }
  if (keyFile === undefined) throw new Error('--restore needs --key-file')
  if (flags.host !== undefined) throw new Error('--restore joins no running swarm: leave out --host')
  const credentials = flags.credentials === undefined ? '' : readTextFile(flags.credentials)
  // Called only to validate the URL and the credentials.
  toEnvironment({ url, credentials })
  const context = flags.context ?? chooseContext(process.env) ?? defaultContext
  return { source: { url, credentials, key: readKeyFile(keyFile) }, context }
}

function addDestination(text: string, earlier: readonly string[] = []): readonly string[] {
  if (!isDestination(text)) throw new InvalidArgumentError('It must be [USER@]HOST[:PORT].')
  return collectRepeated(text, earlier)
}

/**
 * Returns the swarm that new hosts join: the one that `skep` talks to, or else a context, which may not exist yet.
 * @throws {Error} if the daemon may be in a swarm, but does not respond. Starting a second swarm would then be a mistake.
 */
async function chooseSwarm({ host, context }: TargetOptions): Promise<TargetOptions> {
  if (context !== undefined) return { context }
  const remedy = 'To start a new swarm or use another, add --context NAME'
  const { endpoint, variables } = findTarget({ host })
  const api = new DaemonClient(endpoint)
  const isLocal = !variables['DOCKER_HOST'] && api.url.startsWith('unix:') && usesLocalEngine(process.env)
  try {
    const { Platform } = await api.read(versionShape, 'GET', '/version')
    const { Swarm } = await api.read(infoShape, 'GET', '/info')
    if (Platform?.Name?.startsWith('Skep') === true && Swarm?.LocalNodeState !== 'inactive') return { host }
  } catch (cause) {
    if (!isLocal || hasSkepd(process.env)) throw new Error(`${errorText(cause)}. ${remedy}`, { cause })
  }
  if (!isLocal && hasContext(defaultContext, process.env))
    throw new Error(`the daemon at ${api.url} is in no swarm of Skep. ${remedy}`)
  return { context: defaultContext }
}
