import { Argument, Command } from 'commander'
import { dockerSocket, movedDockerSocket } from '../../model/services/docker-socket.js'
import { formatOption, printAs } from '../flags.js'
import { isSocketOn } from '../../systemd/daemons.js'
import { switchOff, switchOn } from './switch.js'

const stateTexts = {
  on: `The socket is on: skepd serves ${dockerSocket}, and dockerd listens on ${movedDockerSocket}.`,
  off: `The socket is off: skepd leaves ${dockerSocket} to the engine.`,
}

const currentState = () => (isSocketOn() ? 'on' : 'off')

export const socketCommand = new Command('socket')
  .summary(`Let skepd serve ${dockerSocket}, or give it back`)
  .description(
    `With "on", skepd serves ${dockerSocket}, so that no user or program on this host needs a context.
With "off", dockerd serves it again. Without either, prints the current state.
A switch restarts dockerd, and with it all containers of this host. It needs root, systemd and Docker.`,
  )
  .addArgument(new Argument('[state]').choices(['on', 'off']))
  .addOption(formatOption('Text for people, or JSON'))
  .action(async (setting = currentState(), { format }) => {
    const changed = setting !== currentState()
    const warnings = changed ? await switchTo(setting) : []
    const state = currentState()
    if (format === 'json') printAs(format, { state, changed, warnings })
    else {
      for (const warning of warnings) console.error(`WARNING: ${warning}`)
      console.log(stateTexts[state])
    }
    if (state !== setting) process.exitCode = 1
  })

function switchTo(state: 'on' | 'off'): Promise<readonly string[]> {
  if (process.getuid?.() !== 0)
    throw new Error(`only root can switch the socket: run 'sudo skep socket ${state}'`)
  // Ignore signals, so that a dropped SSH session cannot abort the switch with both dockerd and skepd stopped.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM']) process.on(signal, () => undefined)
  return state === 'on' ? switchOn() : switchOff()
}
