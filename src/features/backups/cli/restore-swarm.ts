// `skep swarm restore`: restores the swarm's state from a backup file, or from the place where restic stores backups.

import { createReadStream } from 'node:fs'
import { Command } from 'commander'
import { parseKeyFile, parseUnlockKey } from '../../../ca/index.js'
import { readAll } from '../../../client/connection.js'
import { call } from '../../../routes/call.js'
import { formatOption, hostOption } from '../../../cli/flags.js'
import { setOutcome } from '../../../cli/outcome.js'
import { warnOfRevivedUsers } from '../../../cli/host/rebuild.js'
import { readKeyFile } from '../../../cli/key-file.js'
import { timeOrDay } from '../../../cli/times.js'
import { DaemonClient } from '../../../client/daemon-client.js'
import { withoutFailover } from '../../../client/endpoint.js'
import { readBackup, type BackupManifest } from '../../../node/backup/format.js'
import { credentialsOption, imageOption, readTarget } from './target.js'
import { getTarget } from '../../../cli/target.js'

export const restoreCommand = new Command('restore')
  .summary('Restore a swarm from a backup')
  .description(
    `Makes this daemon the only manager of the swarm in the backup. The daemon must not be in a swarm. Stop the managers
of the old swarm first, because workers could follow either.`,
  )
  .argument('[FILE]')
  .option('--from <URL>', "Restore from the target of 'skep backup target' instead of a FILE")
  .option(
    '--at <TIME>',
    'With --from, the newest backup until this time, day or age',
    (text) => timeOrDay(text),
    '',
  )
  .addOption(credentialsOption())
  .addOption(imageOption())
  .option('--key-file <FILE>', "File with the key of the backup, or with the swarm's unlock key of that time")
  .option('--advertise-addr <ADDR>', 'Address for other nodes (default: as in the backup)', '')
  .option(
    '--listen-addr <ADDR>',
    'Address and port for cluster traffic (default: as in the backup, or any)',
    '',
  )
  .addOption(hostOption())
  .addOption(formatOption('What to print'))
  .action(async (file, { from, at, keyFile, advertiseAddr, listenAddr, ...flags }, command) => {
    if ((file === undefined) === (from === undefined))
      command.error('error: name either a FILE or --from URL')
    if (from !== undefined && keyFile === undefined) command.error('error: --from needs --key-file')
    const key = keyFile === undefined ? undefined : readKeyFile(keyFile)
    const [daemon, addresses] = [
      new DaemonClient(withoutFailover(getTarget().endpoint)),
      { advertiseAddr, listenAddr },
    ]
    const json = from !== undefined &&
      key !== undefined && { ...(await readTarget(daemon, from, flags)), backupKey: key, at, ...addresses }
    const manifest = json
      ? await call(daemon, 'POST /skep/v1/backups/restore-swarm', { json })
      : await restoreFile(daemon, file ?? '', key, addresses)
    const isLocked = key === undefined
    setOutcome({ ...manifest, locked: isLocked }, { isOneLine: true })
    if (!isLocked) await warnOfRevivedUsers(daemon)
    if (!isLocked && (await call(daemon, 'GET /skep/v1/backups')).isReadOnly)
      console.error(
        "! This swarm makes no backups yet. Unless this is a drill, run 'skep backup take-over' when it has its data",
      )
    console.log(describe(manifest, isLocked))
  })

async function restoreFile(
  daemon: DaemonClient,
  file: string,
  key: string | undefined,
  query: { readonly advertiseAddr: string; readonly listenAddr: string },
) {
  await verifyBackup(file, key)
  const manifest = await call(daemon, 'POST /skep/v1/swarm/restore', {
    query,
    upload: createReadStream(file),
    headers: { 'Content-Type': 'application/x-tar' },
  })
  if (key !== undefined) {
    await call(daemon, 'POST /swarm/unlock', { json: { UnlockKey: key } })
    // This request waits until the restored manager has become the leader.
    await call(daemon, 'GET /swarm')
  }
  return manifest
}

/**
 * Verifies the whole backup before the daemon receives any of it.
 * @throws {Error} if the backup is damaged, or the key is missing or wrong.
 */
async function verifyBackup(file: string, key: string | undefined): Promise<void> {
  await readBackup(
    createReadStream(file),
    ({ lockedBy }) => {
      if (lockedBy === 'backupKey' && key === undefined) {
        throw new Error(
          'this backup is encrypted with its own key: name the file that holds the key with --key-file',
        )
      }
    },
    async (name, content) => {
      if (name !== 'certificates/swarm-node.key') {
        for await (const piece of content) void piece
        return
      }
      const keyText = (await readAll(content)).toString()
      if (key !== undefined && 'locked' in parseKeyFile(keyText, parseUnlockKey(key))) {
        throw new Error(
          'this key does not decrypt the backup: use the one that was valid when the backup was made',
        )
      }
    },
  )
}

function describe(
  { clusterId, nodeId, createdAt }: Omit<BackupManifest, 'format'>,
  isLocked: boolean,
): string {
  return [
    `Swarm ${clusterId} restored as of ${createdAt}.`,
    isLocked
      ? "Its manager is locked: 'docker swarm unlock'. Then check with 'skep user ls' that no removed user is back"
      : `Node ${nodeId} is its only manager. To add managers, run 'docker swarm join-token manager' here, and the command that it prints on each new manager.`,
  ].join('\n')
}
