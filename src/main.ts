#!/usr/bin/env node
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { loadConfig } from './daemon/config.js'
import { cleanHost, runDaemon, validateEngine } from './daemon/daemon.js'
import { isHostError } from './daemon/fatal-errors.js'
import { detectDaemonName } from './daemon/daemon-name.js'
import * as features from './features/index.js'
import { findDockerd } from './worker/engine/spawn/find-dockerd.js'
import { packageVersion } from './env/package-version.js'
import { stackTrace } from './env/stack-trace.js'
import { SwarmError } from './model/errors.js'
import { OptionError, parseCommandLine, usage } from './daemon/options.js'

// On a host with much memory, V8 lets the heap grow to four times its live size before it collects garbage. That
// memory is better left to the containers. Node.js does not accept this flag in `NODE_OPTIONS`.
setFlagsFromString('--heap-growing-percent=60')
// A deployment calls thousands of functions a few hundred times each. By default V8 optimizes them all, which costs more
// CPU time than it saves. Price: a flood of requests needs a few thousand more to reach its full rate.
setFlagsFromString('--invocation-count-for-maglev=4000')

const daemonName = detectDaemonName(process.argv[1])
/** The path of the real dockerd. The search skips links named `dockerd` that point to this file. */
const dockerd = findDockerd(process.env['PATH'], [process.argv[1] ?? '', fileURLToPath(import.meta.url)])

/** Returns the `--version` output. When run as dockerd, it starts with the engine's own version. */
function versionLine(): string {
  if (daemonName === 'skepd') return `skepd version ${packageVersion()}`
  const line = dockerd === undefined ? '' : spawnSync(dockerd, ['--version'], { encoding: 'utf8' }).stdout
  return `${line.trim() === '' ? 'Docker' : line.trim()} (Skep ${packageVersion()})`
}

async function main(): Promise<number> {
  const line = parseCommandLine(process.argv.slice(2))
  if (!('options' in line)) {
    console.log(line.action === 'help' ? usage() : versionLine())
    return 0
  }
  const machine = { daemonName, isRoot: process.getuid?.() === 0, environment: process.env }
  const load = () => loadConfig(line.options, machine)
  const config = load()
  const invocation = {
    daemonName,
    version: packageVersion(),
    features: Object.values(features),
    dockerd,
    reloadConfig: load,
  }
  if (line.action === 'run') return runDaemon(config, invocation)
  if (line.action === 'clean-host') await cleanHost(config, invocation)
  else {
    await validateEngine(config, invocation)
    console.error('configuration OK')
  }
  return 0
}

try {
  process.exitCode = await main()
} catch (error) {
  const isExpected = error instanceof OptionError || error instanceof SwarmError || isHostError(error)
  console.error(isExpected ? `${daemonName}: ${error.message}` : stackTrace(error))
  process.exit(1)
}
