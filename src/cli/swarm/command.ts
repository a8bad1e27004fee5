import { Command } from 'commander'
import { recoverCommand } from './recover.js'

export const swarmCommand = new Command('swarm')
  .summary('Bring the swarm back after the loss of its managers')
  .description(
    "Brings the swarm itself back: its services, secrets and keys. For a service's data, see 'skep volume'.",
  )
  .helpCommand(false)
  .addCommand(recoverCommand)
