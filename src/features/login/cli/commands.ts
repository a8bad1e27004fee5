// `skep ui on` and `skep ui off`, which set and remove the swarm's label `skep.ui.host`.

import { Command, InvalidArgumentError, Option } from 'commander'
import { env, pause } from '../../../cli/env.js'
import { formatOption, hostOption, nonEmpty, printAs } from '../../../cli/flags.js'
import { relabelSwarm } from '../../../cli/label/command.js'
import { readWithRetries } from '../../../cli/operations/watch.js'
import { connect } from '../../../cli/target.js'
import { hostName } from '../../../model/labels/http.js'
import { isProxy } from '../../../model/services/sites.js'
import { commandIndent } from '../../../model/text/command-marks.js'
import { argv, commandLine } from '../../../model/text/shell.js'
import { call, type Api } from '../../../routes/call.js'

const label = 'skep.ui.host'
const pollMs = 500
const timeoutMs = 120_000
/** A failure counts only after this long. It may be that of an earlier order, or of a proxy with old routes. */
const lastingFailureMs = 10_000

/** Stores an option's value under another name. Here, `--host` names the dashboard, and only `-H` the daemon. */
function storeAs(name: string, option: Option): Option {
  return Object.assign(option, { attributeName: () => name })
}

const dashboardOption = new Option(
  '--host <NAME>',
  "The dashboard's host name, whose DNS records point to the swarm",
)
  .argParser(parseHostName)
  .makeOptionMandatory()
const daemonOption = new Option('-H <URL>', hostOption().description).argParser(nonEmpty)

export const onCommand = new Command('on')
  .summary('Serve the dashboard at a host name, for users with a passkey')
  .description(
    `Serves the dashboard through the proxy of 'skep http on', and waits for its certificate. Viewers and deployers sign in
with a passkey, which they create with the link from 'skep user add --link'. Administrators cannot sign in there.`,
  )
  .addOption(storeAs('dashboard', dashboardOption))
  .addOption(storeAs('host', daemonOption))
  .addOption(formatOption('What to print'))
  .action(async ({ format }, command) => {
    const host = String(command.getOptionValue('dashboard'))
    const api = connect()
    if (!(await call(api, 'GET /services')).some(({ Spec }) => isProxy(Spec.Labels)))
      throw new Error("the swarm has no proxy that could serve the dashboard: first run 'skep http on'")
    const before = await readHost(api)
    if (before !== host) await relabelSwarm(api, [`${label}=${host}`], [])
    if (before !== undefined && before !== host)
      console.error(`! Passkeys and links for ${before} do not work at ${host}. Give each user a new link.`)
    console.error(`Waiting until the proxy serves ${host} with a certificate…`)
    await awaitDashboard(api, host)
    const url = `https://${host}`
    const invite = commandLine(argv('skep user add NAME --role view --link'))
    printAs(
      format,
      { url },
      `The dashboard is at ${url}. To let a colleague in, run:\n${commandIndent}${invite}`,
    )
  })

export const offCommand = new Command('off')
  .summary('Stop serving the dashboard at its host name')
  .description(
    'Stops serving the dashboard through the proxy, and ends all sessions and unused links. Passkeys stay.',
  )
  .addOption(hostOption())
  .addOption(formatOption('What to print'))
  .action(async ({ format }) => {
    const api = connect()
    const host = await readHost(api)
    if (host !== undefined) await relabelSwarm(api, [], [label])
    const text =
      host === undefined
        ? 'The proxy does not serve the dashboard.'
        : `https://${host} is off. All sessions and unused links have ended.`
    printAs(format, { removed: host !== undefined }, text)
  })

async function readHost(api: Api): Promise<string | undefined> {
  return (await call(api, 'GET /swarm')).Spec.Labels?.[label]?.toLowerCase()
}

/** @throws {Error} if browsers cannot reach the dashboard. The swarm keeps trying. */
async function awaitDashboard(api: Api, host: string): Promise<void> {
  const startMs = env.monotonicMs()
  for (let lastGoodMs = startMs; ; await pause(pollMs)) {
    const { isServed, reason } = await readWithRetries(() => call(api, 'GET /skep/v1/dashboard/probe'))
    if (isServed) return
    const nowMs = env.monotonicMs()
    if (reason === undefined) lastGoodMs = nowMs
    if (nowMs - lastGoodMs < lastingFailureMs && nowMs - startMs < timeoutMs) continue
    const why = reason ?? 'its certificate is still being ordered'
    throw new Error(`${host} is on, but does not work yet: ${why}. Skep keeps trying: see 'skep status'`)
  }
}

function parseHostName(text: string): string {
  const host = hostName.parse(text)
  if (host !== undefined) return host
  throw new InvalidArgumentError(`It must be ${hostName.expected}, without a scheme, a port or a path.`)
}
