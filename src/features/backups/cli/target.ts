// The flags that describe a backup target: the bucket, server or directory where restic stores the swarm's backups.

import { rmSync } from 'node:fs'
import { Option } from 'commander'
import { call } from '../../../routes/call.js'
import { ensureKeyFile, readKeyFile } from '../../../cli/key-file.js'
import { DaemonError, type DaemonClient } from '../../../client/daemon-client.js'
import { defaultResticImage } from '../../../model/backups/backups.js'
import { pinImage } from '../../../cli/deploy/pin-image.js'
import { readTextFile } from '../../../client/user-file.js'

export const credentialsOption = () =>
  new Option(
    '--credentials <FILE>',
    'For S3 or REST, a file with variables. For SFTP, one with a private key and host keys',
  )
export const imageOption = () =>
  new Option('--image <IMAGE>', `The image with restic (default: ${defaultResticImage})`)

interface TargetFlags {
  readonly credentials?: string | undefined
  readonly image?: string | undefined
}

/** Builds a backup target from the command's flags, in the API's form and without its key. */
export async function readTarget(client: DaemonClient, url: string, flags: TargetFlags) {
  const credentials = flags.credentials === undefined ? '' : readTextFile(flags.credentials)
  return { url, credentials, image: await pinImage(client, flags.image || defaultResticImage) }
}

/**
 * Sets the backup target, and keeps its restic image unless the user names another. A new key is written to disk before
 * the swarm uses it, and is deleted if the daemon refuses it.
 */
export async function setTarget(
  client: DaemonClient,
  url: string,
  keyFile: string,
  flags: TargetFlags,
): Promise<void> {
  const { image } = await call(client, 'GET /skep/v1/backups')
  const target = await readTarget(client, url, { image, ...flags })
  const isNew = await ensureKeyFile(keyFile)
  await call(client, 'POST /skep/v1/backups/target', {
    json: { ...target, backupKey: readKeyFile(keyFile) },
  }).catch((error: unknown) => {
    if (isNew && error instanceof DaemonError && error.status < 500) rmSync(keyFile)
    throw error
  })
}
