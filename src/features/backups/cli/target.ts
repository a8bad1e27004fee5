import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Option } from 'commander'
import { formatUnlockKey, parseUnlockKey } from '../../../ca/index.js'
import { DaemonError, type DaemonClient } from '../../../client/daemon-client.js'
import { defaultResticImage } from '../../../model/backups.js'
import { call } from '../../../cli/api/call.js'
import { pinImage } from '../../../cli/deploy/pin-images.js'

export const credentialsOption = () =>
  new Option(
    '--credentials <FILE>',
    "For S3, a file with AWS's variables. For SFTP, one with a private key and host keys",
  )
export const imageOption = () =>
  new Option('--image <IMAGE>', `The image with restic (default: ${defaultResticImage})`)

export const newKey = (): string => formatUnlockKey(randomBytes(32))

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

/** Writes a new key into the file, unless it exists. @returns whether it is new. */
export function ensureKeyFile(path: string): boolean {
  const isNew = !existsSync(path)
  if (isNew) writeFileSync(path, `${newKey()}\n`, { mode: 0o600, flag: 'wx', flush: true })
  return isNew
}

interface TargetFlags {
  readonly credentials?: string | undefined
  readonly image?: string | undefined
}

/** Returns a target as the API takes it, without its key. */
export async function readTarget(client: DaemonClient, url: string, flags: TargetFlags) {
  const credentials = flags.credentials === undefined ? '' : readFileSync(flags.credentials, 'utf8')
  return { url, credentials, image: await pinImage(client, flags.image || defaultResticImage) }
}

/**
 * Sets the target, which keeps the former image by default. A new key is on disk before the swarm uses it, and is
 * deleted if the daemon refuses.
 */
export async function setTarget(
  client: DaemonClient,
  url: string,
  keyFile: string,
  flags: TargetFlags,
): Promise<void> {
  const { image } = await call(client, 'GET /skep/v1/backups')
  const target = await readTarget(client, url, { image, ...flags })
  const isNew = ensureKeyFile(keyFile)
  await call(client, 'POST /skep/v1/backups/target', {
    json: { ...target, key: readKeyFile(keyFile) },
  }).catch((error: unknown) => {
    if (isNew && error instanceof DaemonError && error.status < 500) rmSync(keyFile)
    throw error
  })
}
