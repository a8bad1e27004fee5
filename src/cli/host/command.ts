import { Command, type CommandUnknownOpts, InvalidArgumentError } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import { chosenContext, endpointOfContext, findEndpoint, hasContext } from '../../client/endpoint.js'
import { loadAll, type Loader } from '../../env/loader.js'
import { errorText } from '../../model/errors.js'
import { infoShape, versionShape } from '../../client/responses.js'
import { formatIp, parseIp } from '../../model/ip.js'
import { formatOption, hostOption, repeated } from '../flags.js'
import { HostAdder } from './add.js'
import type { PlanImage } from './images.js'
import { findPackages } from './packages.js'
import { removeHost } from './remove.js'
import { isDestination } from './ssh-host.js'
import { upgradeHosts, upgradeImages } from './upgrade.js'

const defaultContext = 'skep'

export function newHostCommand(
  features: readonly { readonly upgrade?: Loader<PlanImage> }[],
): CommandUnknownOpts {
  const hostCommand = new Command('host')
    .summary('Add, upgrade and remove hosts, over SSH')
    .description(
      'Uses your own ssh, with its keys and settings, as root or as a user with sudo. Each command says what it will do, and asks first.',
    )
    .option(
      '--package <FILE>',
      'A .deb or .rpm of Skep, or a folder with some. Can be repeated (default: those of "npm run package", or this host’s, or each host builds one)',
      repeated,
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
      `Checks each host, such as admin@203.0.113.1, and installs Skep there. If Docker is missing, it installs that of the
distribution. The hosts join the swarm that skep talks to. Without one, the first host starts a swarm, and this machine
gets a Docker context for it. As soon as it has added three hosts, they become managers.

A host in Docker's swarm mode only gets the package, for "skep migrate". A second run changes nothing.
Ends with "skep doctor --all", and exits with 1 if a check fails.`,
    )
    .argument('<USER@HOST...>', '', addDestination)
    .option('--worker', 'Never make these hosts managers', false)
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
    .option('--context <NAME>', 'The Docker context of the swarm. A new name starts a new swarm', (text) => {
      if (!/^[a-z\d][\w.+-]+$/i.test(text) || text === 'default')
        throw new InvalidArgumentError('It must be a name such as staging.')
      return text
    })
    .action(async (destinations, { worker, advertiseAddr, context }) => {
      const options = hostCommand.opts()
      const name = context ?? defaultContext
      const current = context === undefined ? await currentSwarm(options.host) : undefined
      const manager = current ?? swarmOfContext(name)
      const newContext = manager === undefined ? name : undefined
      const packages = findPackages(options.package)
      const adder = new HostAdder(manager, {
        ...options,
        packages,
        newContext,
        advertiseAddr,
        onlyWorkers: worker,
      })
      process.exitCode = await adder.run(
        destinations,
        current === undefined ? name : chosenContext(options.host, process.env),
      )
      const overriding = ['DOCKER_HOST', 'DOCKER_CONTEXT'].find((variable) => process.env[variable])
      if (newContext !== undefined && overriding !== undefined)
        console.error(`! ${overriding} hides the context "${name}": unset it`)
    })

  hostCommand
    .command('upgrade')
    .summary('Upgrade Skep on all nodes, in the safe order')
    .description(
      `Installs the newest package on one node at a time: the managers with the leader last, then the workers. Containers
keep running. After each node, it waits until the node is back and "skep status" has no problem. Otherwise it stops.
A second run continues with the nodes that are left.

Then it updates the images that Skep runs by itself: Traefik for "skep http", and restic for backups.`,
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
      const manager = new DaemonClient(options.host)
      await (images
        ? upgradeImages(manager, options)
        : upgradeHosts(manager, findPackages(options.package), options))
    })

  hostCommand
    .command('rm')
    .summary('Move everything off a node, and take it out of the swarm')
    .description(
      `Drains the node and moves its data, as "skep drain --move-data --wait" does. Then it demotes the node, lets it leave,
and removes it. A worker takes a manager's place if that gives the swarm three. If your Docker context names the host, it
gets another manager. NODE is a name, an address or USER@HOST.

If some data cannot move, the node stays. The command deletes no volume. A second run continues.`,
    )
    .argument('<NODE>')
    .action(async (name) => {
      const options = hostCommand.opts()
      if (options.package !== undefined) throw new Error('"rm" installs nothing: leave out --package')
      await removeHost(
        new DaemonClient(options.host),
        name,
        chosenContext(options.host, process.env),
        options,
      )
    })

  return hostCommand
}

function addDestination(text: string, earlier: readonly string[] = []): readonly string[] {
  if (!isDestination(text)) throw new InvalidArgumentError('It must be [USER@]HOST[:PORT].')
  return repeated(text, earlier)
}

/**
 * Returns the daemon that `skep` talks to, if that is a skepd in a swarm.
 * @throws {Error} if it may be one, but does not respond. A new swarm would then be a mistake.
 */
async function currentSwarm(host: string | undefined): Promise<DaemonClient | undefined> {
  const api = new DaemonClient(host)
  try {
    const { Platform } = await api.read(versionShape, 'GET', '/version')
    const { Swarm } = await api.read(infoShape, 'GET', '/info')
    return Platform?.Name?.startsWith('Skep') === true && Swarm?.LocalNodeState !== 'inactive'
      ? api
      : undefined
  } catch (cause) {
    const isLocal = findEndpoint(host, process.env).url.startsWith('unix:')
    if (isLocal && /ENOENT|ECONNREFUSED/.test(errorText(cause))) return undefined
    throw new Error(`${errorText(cause)}. To start a new swarm instead, add --context NAME`, { cause })
  }
}

function swarmOfContext(name: string): DaemonClient | undefined {
  if (!hasContext(name, process.env)) return undefined
  return new DaemonClient(endpointOfContext(name, process.env))
}
