import { setTimeout as wait } from 'node:timers/promises'
import { Command } from 'commander'
import { DaemonClient } from '../daemon-client.js'
import { formatOption, hostOption } from '../flags.js'
import { isStdoutOpen } from '../output.js'
import { statusText, type SwarmState } from './text.js'

const watchIntervalMs = 1000

export const statusCommand = new Command('status')
  .summary('Say whether every service runs as it should, and if not, why')
  .description(
    `Says in one sentence whether the swarm runs as it should. Then lists the services that have not converged, each
with the reason and the last change before it. Exits with 0 only if every service has converged.`,
  )
  .argument('[SERVICE|STACK]')
  .option('-w, --watch', 'Stay, and print the status again whenever it changes')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or what /skep/v1/status answers'))
  .action(async (name = '', { watch, host, format }) => {
    const api = new DaemonClient(host)
    const path = `/skep/v1/status?name=${encodeURIComponent(name)}`
    for (let shown = ''; isStdoutOpen(); await wait(watchIntervalMs)) {
      const state = (await api.json('GET', path)) as SwarmState
      const text = format === 'json' ? JSON.stringify(state, undefined, 2) : statusText(state, name !== '')
      if (text !== shown) console.log(text)
      if (!watch) {
        process.exitCode = state.converged ? 0 : 1
        return
      }
      shown = text
    }
  })
