import { Command, type CommandUnknownOpts, InvalidArgumentError } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import { findEndpoint, hasContext } from '../../client/endpoint.js'
import { loadAll, type Loader } from '../../env/loader.js'
import { errorText } from '../../model/errors.js'
import { infoShape, versionShape } from '../../client/responses.js'
import { formatIp, parseIp } from '../../model/ip.js'
import { formatOption, hostOption, repeated } from '../flags.js'
import { HostAdder } from './add.js'
import type { PlanImage } from './images.js'
import { findPackages } from './packages.js'
import { isDestination } from './ssh-host.js'
import { upgradeHosts, upgradeImages } from './upgrade.js'

const defaultContext = 'skep'

export function newHostCommand(
  features: readonly { readonly upgrade?: Loader<PlanImage> }[],
): CommandUnknownOpts {
  const hostCommand = new Command('host')
    .summary('Add hosts to a swarm, or upgrade them, over SSH')
    .description(
      'Uses your own ssh, with its keys and settings. Each command says what it will do, and asks first.',
    )
    .option(
      '--package <FILE>',
      'A .deb or .rpm of Skep, or a folder with some. Can be repeated (default: those of "npm run package", or this host’s)',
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
      `Checks each host, such as root@203.0.113.1, and installs Skep there. If Docker is missing, it installs that of the
distribution. The hosts join the swarm that skep talks to. Without one, the first host starts a swarm, and this machine
gets a Docker context for it. New hosts become managers if that gives the swarm three.

A host in Docker's swarm mode only gets the package, for "skep migrate". A second run changes nothing.
Ends with "skep doctor --all", and exits with 1 if a check fails.`,
    )
    .argument('<USER@HOST...>', '', addDestination)
    .option('--worker', 'Make no further managers', false)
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
      const manager =
        (context === undefined ? await currentSwarm(options.host) : undefined) ?? swarmOfContext(name)
      const newContext = manager === undefined ? name : undefined
      const packages = findPackages(options.package)
      const adder = new HostAdder(manager, {
        ...options,
        packages,
        newContext,
        advertiseAddr,
        onlyWorkers: worker,
      })
      process.exitCode = await adder.run(destinations)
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
  return new DaemonClient(undefined, { ...process.env, DOCKER_HOST: '', DOCKER_CONTEXT: name })
}
