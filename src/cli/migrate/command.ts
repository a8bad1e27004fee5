// `skep migrate` is only a front end. A separate systemd service, `skep-migrate`, does the migration, and this command
// talks to it over a local socket.
import { Command, Option } from 'commander'
import { DaemonClient, DaemonError } from '../../client/daemon-client.js'
import {
  migrationSocket,
  type Goal,
  type MigrationProgress,
  type MigrationReport,
  type MigrationStatus,
} from '../../migrate/protocol.js'
import { ask, confirm } from '../ask.js'
import { formatOption, printAs, collectRepeated } from '../flags.js'
import { readKeyFile } from '../key-file.js'
import { ProgressView } from '../progress-view.js'
import { env, pause } from '../env.js'
import { alignColumns } from '../wrap.js'

const pollMs = 200
/** How long to retry connecting to the migration service, which may be restarting, or still starting after a boot. */
const reconnectTimeoutMs = 10_000

export const migrateCommand = new Command('migrate')
  .summary("Take over Docker's swarm, or give it back (experimental)")
  .description(
    `Switches all hosts of a running swarm from Docker's swarm mode to Skep. All objects keep their IDs. Each task restarts
once, on its node. Run it as root on a manager, with Skep installed on all hosts.

This command is experimental, so back up your data first.

It first shows what will happen, and asks for confirmation. The migration then continues even if this command ends. To
see its progress again, run the same command.`,
  )
  .option('--dry-run', 'Only show what would happen. Exit with 1 if there are obstacles', false)
  .addOption(new Option('--undo', "Return to Docker's swarm mode").default(false).conflicts('finish'))
  .option('--finish', "Delete Docker's saved swarm, after which --undo is impossible", false)
  .option(
    '--skip <HOST>',
    'Continue without a host that will never start again. Can be repeated',
    collectRepeated,
    [],
  )
  .option('--key-file <FILE>', "File with the swarm's unlock key, if this manager is locked")
  .option('-y, --yes', 'Do not ask', false)
  .addOption(formatOption('What to print'))
  .action(async ({ dryRun, undo, finish, skip, keyFile, yes, format }) => {
    if (process.getuid?.() !== 0) throw new Error('only root can migrate a swarm: run it with sudo')
    let goal: Goal = 'switch'
    if (undo) goal = 'undo'
    else if (finish) goal = 'finish'
    const request = { goal, skip }

    const { progress } = await readStatusAndUnlock(keyFile)
    // If the requested operation is already running, follow its progress instead of starting over. If the user asks for
    // the migration to Skep (`switch`) and it has already finished, just show its result.
    const isResuming = progress?.goal === goal && (goal === 'switch' || !progress.isDone)
    if (isResuming && dryRun && goal === 'switch')
      throw new Error("the switch has begun: 'skep migrate' shows it")

    let report: MigrationReport | undefined
    if (!isResuming || dryRun) {
      report = (await call('/check', request)) as MigrationReport
      console.log(formatReport(report))
      if (dryRun || report.obstacles.length > 0) return printCheckResult(report, format)
      if (!yes) await confirm(goalTexts[goal].question)
      console.log('')
    }
    if (!isResuming || !progress.isDone) {
      // `/start` repeats the checks, because an obstacle may have appeared in the meantime.
      const recheck = (await call('/start', request)) as MigrationReport | null
      if (recheck !== null && recheck.obstacles.length > 0) {
        console.log(formatReport(recheck))
        return printCheckResult(recheck, format)
      }
    }
    process.once('SIGINT', () => {
      console.error('\nskep migrate: the hosts continue. Run the same command to see their progress')
      process.kill(process.pid, 'SIGINT')
    })
    const view = new ProgressView(process.stdout)
    const outcome = await watch((lines) => view.show(lines.map((text) => ({ text })))).finally(() =>
      view.keep(),
    )
    printAs(format, { ...report, ...outcome })
    if (outcome.goal !== goal)
      throw new Error(outcome.failure ?? `another command has begun an ${outcome.goal}`)
    console.log(['', goalTexts[goal].done, ...outcome.warnings.map((text) => `  - ${text}`)].join('\n'))
    if (outcome.warnings.length > 0) process.exitCode = 2
  })

/** Prints the result and sets the exit code when the command stops after its checks, without changing anything. */
function printCheckResult(report: MigrationReport, format: string): void {
  const hasObstacles = report.obstacles.length > 0
  const text = hasObstacles ? 'Nothing has changed. Remove the obstacles first.' : 'No obstacles.'
  printAs(format, report, `\n${text}`)
  process.exitCode = hasObstacles ? 1 : 0
}

/**
 * Returns the migration's status. Also sends the swarm's unlock key to the migration service, if this manager is locked
 * or the user passed `--key-file`.
 */
async function readStatusAndUnlock(keyFile: string | undefined): Promise<MigrationStatus> {
  const status = (await call('/status')) as MigrationStatus
  if (keyFile === undefined && !status.isLocked) return status
  const key =
    keyFile === undefined
      ? await ask('Unlock key: ', 'add --key-file', { isSecret: true })
      : readKeyFile(keyFile)
  await call('/unlock', { key })
  return status
}

async function watch(show: (lines: readonly string[]) => void): Promise<MigrationProgress> {
  for (;;) {
    const { progress } = (await call('/status')) as MigrationStatus
    if (progress === undefined) throw new Error('this host no longer coordinates the migration')
    show(formatProgressLines(progress))
    if (progress.isDone) return progress
    await pause(pollMs)
  }
}

async function call(path: string, json: object = {}): Promise<unknown> {
  const untilMs = env.monotonicMs() + reconnectTimeoutMs
  for (;;) {
    try {
      return await new DaemonClient(`unix://${migrationSocket}`).json('POST', path, { json })
    } catch (cause) {
      if (cause instanceof DaemonError) throw cause
      if (env.monotonicMs() > untilMs) {
        const remedy = `If it is, run 'systemctl restart skepd', and see 'journalctl -u skepd -u skep-migrate'`
        throw new Error(`this host is not in Docker's swarm mode or in a migration. ${remedy}`, { cause })
      }
      await pause(pollMs)
    }
  }
}

const goalTexts: Readonly<Record<Goal, Record<'summary' | 'question' | 'done', string>>> = {
  switch: {
    summary: 'Moves from Docker to Skep',
    question: 'Switch all hosts now? Docker and all containers restart.',
    done: "Skep runs the swarm. To go back, run 'skep migrate --undo'. To stay, run 'skep migrate --finish'.",
  },
  undo: {
    summary: 'Returns to Docker',
    question: 'Return all hosts to Docker now?',
    done: 'Docker runs the swarm.',
  },
  finish: {
    summary: 'Will be deleted',
    question: 'Delete it now?',
    done: 'The migration is finished.',
  },
}

export function formatReport(report: MigrationReport): string {
  const { goal, summary, differences, networkFaults, lostChanges, lostContainers, obstacles } = report
  const section = (title: string, items: readonly string[]) =>
    items.length === 0 ? [] : [[`${title}:`, ...items.map((item) => `  - ${item}`)].join('\n')]
  return [
    ...section(goalTexts[goal].summary, summary),
    ...section('Will be different', differences),
    ...section('Faults of the network', networkFaults),
    ...section('Will be lost', lostChanges),
    ...section('Containers that will not return', lostContainers),
    ...section(
      'Obstacles',
      obstacles.map(({ problem, remedy }) => `${problem}\n    ${remedy}`),
    ),
  ].join('\n\n')
}

/** Returns one line for each host. */
export const formatProgressLines = ({ hosts }: MigrationProgress): readonly string[] =>
  alignColumns(
    hosts.map(({ hostname, state, problem }) => [
      hostname,
      problem === undefined ? state : `${state}; retrying after: ${problem}`,
    ]),
  )
