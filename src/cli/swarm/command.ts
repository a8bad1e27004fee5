import { Command } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import { withoutFailover } from '../../client/endpoint.js'
import type { Recovered } from '../../node/setup/recovery.js'
import { call } from '../../routes/call.js'
import { formatOption, hostOption } from '../flags.js'
import { setOutcome } from '../outcome.js'
import { getTarget } from '../target.js'

const recoverCommand = new Command('recover')
  .summary('Let one manager continue alone when most are lost')
  .description(
    `Makes this manager the only one of its swarm, when most managers are gone for good. Stop any other manager first.
The root CA, join tokens, IDs and all objects stay. Changes that this manager never received are lost.

Workers reconnect by themselves. Former managers that come back later join again.`,
  )
  .option('--advertise-addr <ADDR>', 'New address for other nodes (default: no change)', '')
  .option('--listen-addr <ADDR>', 'New address and port for cluster traffic (default: no change)', '')
  .option('--force', 'Continue even if the swarm has a leader', false)
  .addOption(hostOption())
  .addOption(formatOption('What to print'))
  .action(async ({ advertiseAddr, listenAddr, force }) => {
    const daemon = new DaemonClient(withoutFailover(getTarget().endpoint))
    const recovered = await call(daemon, 'POST /skep/v1/swarm/recover', {
      json: { advertiseAddr, listenAddr, force },
    })
    setOutcome(recovered, { isOneLine: true })
    console.log(describe(recovered))
  })

function describe(recovered: Recovered): string {
  const { nodeId, advertiseAddr, formerManagers, nodes, services, secrets, configs, networks } = recovered
  const former = formerManagers.map(({ hostname, nodeId: id }) => (hostname === '' ? id : hostname))
  const lines = [
    `Swarm recovered: node ${nodeId} at ${advertiseAddr} is its only manager.`,
    `Kept: ${nodes} nodes, ${services} services, ${networks} networks, ${secrets} secrets, ${configs} configs.`,
  ]
  if (former.length > 0) {
    lines.push(
      '',
      `No longer managers: ${former.join(', ')}.`,
      "They join again when they come back. To remove one that is gone for good: 'docker node rm --force NODE'",
    )
  }
  lines.push(
    '',
    "To add managers, run 'docker swarm join-token manager' here, and the command that it prints on each new manager.",
  )
  return lines.join('\n')
}

export const swarmCommand = new Command('swarm')
  .summary('Bring the swarm back after the loss of its managers')
  .description(
    "Brings the swarm itself back: its services, secrets and keys. For a service's data, see 'skep volume'.",
  )
  .helpCommand(false)
  .addCommand(recoverCommand)
