// `skep backup` and its subcommands. The "target" is the place where restic stores the backups, such as an S3 bucket.

import { Command } from 'commander'
import { findScope } from '../../../cli/names/index.js'
import { findBackupState } from '../../../model/backups/backup-names.js'
import { swarmJobId } from '../../../model/backups/backups.js'
import { parseServiceName } from '../../../model/volumes/local-volumes.js'
import { formatBytes } from '../../../model/text/units.js'
import type { BackupList, BackupState } from '../../../routes/schema/backups.js'
import { call } from '../../../routes/call.js'
import { formatAge, timeText } from '../../../cli/times.js'
import { formatOption, hostOption, printAs } from '../../../cli/flags.js'
import { formatRunCells, runHeadings } from '../../../cli/run-text.js'
import { formatTable } from '../../../cli/table.js'
import { progressLine, readWithRetries, watchOperation } from '../../../cli/operations/watch.js'
import { getOperationId } from '../../../model/operations/operations.js'
import { followRecoveries } from '../../../cli/volume/recovery.js'
import { backUpToFile } from './file.js'
import { findSavedData } from './saved-data.js'
import { credentialsOption, imageOption, setTarget } from './target.js'
import type { DaemonClient } from '../../../client/daemon-client.js'
import { connect } from '../../../cli/target.js'

export const backupCommand = new Command('backup')
  .description(
    "Saves the swarm and the data of its services. Run it on a manager.\n'skep backup COMMAND --help' explains each command and its options.",
  )
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of the API'))
  .helpCommand(false)

const print = (response: unknown, lines: readonly string[]) =>
  printAs(backupCommand.opts().format, response, lines.join('\n'))

backupCommand
  .command('target')
  .summary('Set the place for backups, and try it')
  .description(
    `URL is s3:https://HOST/BUCKET, rest:https://HOST, sftp:USER@HOST:/DIRECTORY, or a directory that all nodes share. From now
on, the swarm and the services with the label skep.backup are saved there. The URL "off" ends all backups, and deletes
none.`,
  )
  .argument('<URL>')
  .option('--key-file <FILE>', 'File with the key of all backups. If it does not exist, it is created')
  .addOption(credentialsOption())
  .addOption(imageOption())
  .action(async (url, { keyFile, ...flags }, command) => {
    const client = connect()
    if (url === 'off') {
      await call(client, 'DELETE /skep/v1/backups/target')
      return print({ target: '' }, [
        'The swarm makes no more backups. The existing ones stay in their target.',
      ])
    }
    await setTarget(
      client,
      url,
      keyFile ?? command.error("error: required option '--key-file <FILE>' not specified"),
      flags,
    )
    console.error(
      `The target works. Keep ${keyFile} outside the swarm: without it, nobody can read the backups.`,
    )
    await watchSwarm(client)
  })

backupCommand
  .command('take-over')
  .summary('Let a restored swarm make backups')
  .description(
    `A restored swarm only reads its target. Run this when the original swarm is gone for good. Never run it in a
recovery drill, because the original would then restore the drill's data.`,
  )
  .action(async () => {
    const client = connect()
    await call(client, 'POST /skep/v1/backups/take-over')
    await watchSwarm(client)
    // The takeover starts a backup of the restored data, which may stop services for a moment. Wait for these backups.
    const { backups } = await call(client, 'GET /skep/v1/backups')
    const saving = backups.flatMap(({ lastRestore }) =>
      lastRestore?.recovery?.step === 'saving' ? lastRestore.id : [],
    )
    if ((await followRecoveries(client, saving)) !== 0) process.exitCode = 1
  })

backupCommand
  .command('ls')
  .alias('list')
  .summary('List the local data with its last backup')
  .description(
    'Lists the local data with its last backup. With a name, a path or "(swarm)", lists the backups of that data.',
  )
  .argument('[VOLUME|SERVICE|STACK]')
  .option('--replica <REPLICA>', 'The replica, such as db.2, if several have their own copy', '')
  .action(async (name, flags) => {
    if (name === undefined) {
      const response = await call(connect(), 'GET /skep/v1/backups')
      return print(response, [targetText(response), '', ...stateTable(response.backups)])
    }
    const client = connect()
    const { groups, replica } =
      name === swarmJobId
        ? { ...flags, groups: [[name]] }
        : await findSavedData(client, [name], flags.replica)
    const snapshots = []
    for (const data of groups.flat()) {
      const found = await call(client, 'GET /skep/v1/backups/snapshots', { query: { volume: data, replica } })
      snapshots.push(...found.snapshots.map((snapshot) => ({ ...snapshot, data })))
    }
    // The times are exact, because users choose a snapshot with `--at TIME`.
    const rows = snapshots.map(({ time, sizeBytes, repository, id, data }) => [
      time,
      formatBytes(sizeBytes),
      repository,
      id.slice(0, 8),
      data,
    ])
    print(snapshots, formatTable([['TIME', 'SIZE', 'REPOSITORY', 'SNAPSHOT', 'DATA'], ...rows]))
  })

backupCommand
  .command('now')
  .summary('Run backups now, and wait for them')
  .description(
    'Runs the backups of a service or stack, or all. Exits with 1 if one fails. They continue if this command ends.',
  )
  .argument('[SERVICE|STACK]')
  .action((wanted = '') => run(wanted, { check: false }))

backupCommand
  .command('history')
  .summary('List the recent runs of backups')
  .description(
    'Lists the last ten runs of each backup of a service or stack, or of all, with the reason of each failure.',
  )
  .argument('[SERVICE|STACK]')
  .action(async (wanted = '') => {
    const client = connect()
    let { backups } = await call(client, 'GET /skep/v1/backups')
    if (backups.some(({ runs }) => runs === undefined))
      throw new Error("this manager keeps no history of backups: upgrade it with 'skep host upgrade'")
    if (wanted !== '') {
      const query = { name: await findScope(client, wanted) }
      const { services } = await call(client, 'GET /skep/v1/status', { query })
      backups = backups.filter(({ name }) =>
        services.some((one) => one.serviceName === parseServiceName(name)),
      )
    }
    const all = backups.flatMap(({ name, runs = [] }) => runs.map((run) => ({ name, ...run })))
    const rows = all.map((run) => [run.name, ...formatRunCells(run)])
    const lines = [...formatTable([['WHAT', ...runHeadings], ...rows])]
    for (const { name, startedAt, lastLines } of all) {
      if (lastLines === undefined) continue
      lines.push('', `The output of skep.backup.before in ${name} at ${timeText(startedAt)}:`)
      lines.push(...lastLines.map((line) => `  | ${line}`))
    }
    print(all, lines)
  })

backupCommand
  .command('check')
  .summary('Check the repositories, and delete old backups')
  .description(
    'Checks the repository of a service or stack, or all. Then deletes old backups, as Skep does by itself.',
  )
  .argument('[SERVICE|STACK]')
  .action((wanted = '') => run(wanted, { check: true }))

backupCommand
  .command('file')
  .summary("Write the swarm's objects into one file")
  .description(
    `Writes the swarm's data into one file: all objects, the root CA with its key, and the identity of this manager.
The manager does not have to stop. The file is encrypted with the swarm's unlock key or, without autolock, with a
new key. That key is printed, or written to --key-file.`,
  )
  .requiredOption('-o, --output <FILE>', 'New file for the backup')
  .option('--key-file <FILE>', 'File with the key of the backup. If it does not exist, it is created')
  .option('--stale', 'Continue without a leader. This manager may lack changes', false)
  .action((flags) => backUpToFile(connect(), flags, backupCommand.opts().format))

function targetText({ target, isReadOnly }: BackupList): string {
  if (target === '') return "No target: set one with 'skep backup target'."
  return `Target: ${target}${isReadOnly ? ", read-only until 'skep backup take-over'" : ''}`
}

/** Changing the target requests a backup of the swarm. This follows that backup, or prints why there is none. */
async function watchSwarm(client: DaemonClient): Promise<void> {
  const response = await call(client, 'GET /skep/v1/backups')
  if (response.target === '' || response.isReadOnly) print(response, [targetText(response)])
  else await watch(client, [swarmJobId])
}

/** Shows the progress of requested backups until all have ended, and then their results. */
async function watch(client: DaemonClient, names: readonly string[]): Promise<void> {
  const show = progressLine()
  for (const name of names) await watchOperation(client, getOperationId('backup', name), show)
  const response = await readWithRetries(() => call(client, 'GET /skep/v1/backups'))
  const scheduled = response.backups.filter(({ schedule }) => schedule !== '')
  const watched = names.map((name) => findBackupState(scheduled, name))
  const backups = scheduled.filter((backup) => watched.includes(backup))
  // Another replica may have taken a backup over, and the end of one may have requested the next.
  if (backups.some(({ activity }) => activity !== 'idle'))
    return watch(
      client,
      names.map((name, index) => watched[index]?.name ?? name),
    )
  print({ ...response, backups }, stateTable(backups))
  if (backups.length < names.length)
    throw new Error('a backup was cancelled, because its label or the target is gone')
  if (backups.some(({ problem }) => problem !== '')) process.exitCode = 1
}

async function run(wanted: string, { check }: { readonly check: boolean }): Promise<void> {
  const client = connect()
  const query = { name: await findScope(client, wanted), check }
  await watch(client, (await call(client, 'POST /skep/v1/backups/run', { query })).names)
}

function stateTable(backups: readonly BackupState[]): readonly string[] {
  const rows = backups.map((backup) => [
    backup.name,
    [...new Set([...backup.volumes, ...(backup.leftOut ?? [])])]
      .map((name) => (backup.leftOut?.includes(name) ? `${name} (not saved)` : name))
      .join(', ') || '-',
    backup.hostname || '-',
    backup.lastSuccessAt ? formatAge(backup.lastSuccessAt) : 'never',
    backup.sizeBytes === undefined ? '-' : formatBytes(backup.sizeBytes),
    backup.stoppedMs === undefined ? '-' : `${(backup.stoppedMs / 1000).toFixed(1)} s`,
    statusText(backup),
  ])
  return formatTable([['WHAT', 'DATA', 'NODE', 'LAST SUCCESS', 'SIZE', 'STOPPED FOR', 'STATUS'], ...rows])
}

function statusText(backup: BackupState): string {
  const { schedule, lost, problem, hasFailed, activity, lastSuccessAt, unsaved } = backup
  if (schedule === '') return 'no backup'
  if (lost.length > 0) return 'lost with its node'
  if (problem !== '') return `${hasFailed ? 'failed' : 'overdue'}: ${problem}`
  if (activity !== 'idle') return activityText(backup)
  if (unsaved !== undefined) return `no backup of ${unsaved.join(', ')} yet`
  return lastSuccessAt ? 'ok' : 'scheduled'
}

function activityText({ activity, doneBytes, totalBytes }: BackupState): string {
  const isCopying = (activity === 'copying' || activity === 'copying changes') && totalBytes > 0
  return isCopying ? `${activity} ${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}` : activity
}
