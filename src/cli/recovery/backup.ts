import { randomBytes } from 'node:crypto'
import { createReadStream, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import { Command } from 'commander'
import { formatUnlockKey, parseUnlockKey } from '../../ca/index.js'
import { errorText } from '../../model/errors.js'
import { readBackup, type BackupManifest } from '../../node/backup/format.js'
import { DaemonClient } from '../../client/daemon-client.js'
import { formatOption, hostOption } from '../flags.js'

const keyBytes = 32

export const backupCommand = new Command('backup')
  .summary('Back up the swarm from a running manager')
  .description(
    `Writes the swarm's data into one file: all objects, the root CA with its key, and the identity of this manager.
The manager does not have to stop. The file is encrypted with the swarm's unlock key or, without autolock, with a
new key. That key is printed, or written to --key-file.`,
  )
  .requiredOption('-o, --output <FILE>', 'New file for the backup')
  .option('--key-file <FILE>', 'File with the key of the backup. If it does not exist, it is created')
  .option('--stale', 'Continue without a leader. This manager may lack changes', false)
  .addOption(hostOption())
  .addOption(formatOption('What to print'))
  .action(async ({ output, keyFile, stale, host, format }) => {
    if (existsSync(output)) throw new Error(`${output} exists already`)
    const key = backupKey(keyFile)
    const response = await requestBackup(new DaemonClient(host), key, stale)
    const file = await open(output, 'wx', 0o600)
    try {
      await pipeline(response.body, file.createWriteStream({ flush: true }))
      const manifest = await checked(output)
      const ownKey = manifest.lockedBy === 'backupKey' ? key : undefined
      if (ownKey !== undefined && keyFile !== undefined && !existsSync(keyFile)) {
        writeFileSync(keyFile, `${ownKey}\n`, { mode: 0o600, flag: 'wx' })
      }
      const result = { file: output, bytes: statSync(output).size, ...manifest }
      const shownKey = keyFile === undefined ? ownKey : undefined
      if (format === 'json')
        console.log(JSON.stringify({ ...result, ...(shownKey !== undefined && { key: shownKey }) }))
      else console.log(describe(result, keyFile, shownKey))
    } catch (error) {
      await rm(output, { force: true })
      throw error
    }
  })

async function requestBackup(daemon: DaemonClient, unlockKey: string, stale: boolean) {
  try {
    return await daemon.open('POST', '/skep/v1/backup', { json: { unlockKey, stale } })
  } catch (error) {
    if (!errorText(error).includes('does not have a leader')) throw error
    throw new Error(`${errorText(error)} To back up what this manager has, use --stale.`, { cause: error })
  }
}

/**
 * Reads the key from the key file if that exists, and otherwise generates a new key.
 * @throws {Error} if the file does not contain a key.
 */
function backupKey(keyFile: string | undefined): string {
  if (keyFile === undefined || !existsSync(keyFile)) return formatUnlockKey(randomBytes(keyBytes))
  return readKeyFile(keyFile)
}

/**
 * Reads an unlock key or backup key from a file.
 * @throws {Error} if the file cannot be read, or does not contain a key.
 */
export function readKeyFile(path: string): string {
  const text = readFileSync(path, 'utf8').trim()
  try {
    parseUnlockKey(text)
  } catch (error) {
    throw new Error(`${path} holds no key: it should be SWMKEY-1- and 43 characters`, { cause: error })
  }
  return text
}

/** Verifies a new backup by reading it back completely. Returns its manifest. */
async function checked(path: string): Promise<BackupManifest> {
  return readBackup(
    createReadStream(path),
    () => undefined,
    async (_name, content) => {
      for await (const piece of content) void piece
    },
  )
}

function describe(
  { file, bytes, clusterId, hostname, lockedBy }: BackupManifest & { file: string; bytes: number },
  keyFile: string | undefined,
  shownKey: string | undefined,
): string {
  const kib = Math.ceil(bytes / 1024)
  const written = `Backup of swarm ${clusterId}, from manager ${hostname}, written to ${file} (${kib} KiB).`
  if (lockedBy === 'unlockKey') {
    return `${written}\nTo restore it you need the unlock key that the swarm has now: docker swarm unlock-key`
  }
  if (shownKey === undefined) return `${written}\nTo restore it you need the key in ${keyFile ?? ''}.`
  return `${written}\nTo restore it you need this key, which is kept nowhere else:\n\n    ${shownKey}\n`
}
