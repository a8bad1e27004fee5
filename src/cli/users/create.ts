import { randomBytes } from 'node:crypto'
import { InvalidArgumentError, Option } from 'commander'
import { createCsr, generateKey, privateKeyPem } from '../../ca/index.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import type { UserRole } from '../../model/access/access.js'
import { durationMs } from '../../model/labels/parsers.js'
import { call } from '../../routes/call.js'
import type { CredentialResponse, Handover } from '../../routes/schema/access.js'
import { probe, type Credential } from './credential.js'
import { offerGrants } from './grant.js'

export interface UserRequest {
  readonly name: string
  readonly role: UserRole
  readonly stacks: readonly string[]
  readonly previews?: { readonly stackName: string; readonly withData: boolean }
  readonly lifetimeSeconds: number
  readonly replace: boolean
}

export function expiresOption() {
  return new Option('--expires <DURATION>', 'When the credential ends, such as 12h or 30d')
    .argParser(parseSeconds)
    .default(parseSeconds('90d'), '90d')
}

/**
 * Creates a user with a key from this machine, and offers the grants that its stacks need.
 * @param save gets the credential before anything else can fail.
 * @returns the swarm's response, with the grants that are still missing.
 */
export async function createUser(
  client: DaemonClient,
  user: UserRequest,
  yes: boolean,
  save: (credential: Credential & CredentialResponse) => Promise<void>,
): Promise<CredentialResponse> {
  const key = generateKey({ randomBytes })
  const json = { ...user, csr: createCsr(key) }
  const added = await call({ json: (...request) => client.exactJson(...request) }, 'POST /skep/v1/users', {
    json,
  })
  const credential = { ...added, key: privateKeyPem(key) }
  await save(credential)
  const failure = await probe(credential)
  if (failure !== undefined) console.error(`! This machine cannot reach ${added.host}: ${failure}`)
  return { ...added, needs: await offerAllGrants(client, added, yes) }
}

/** Offers the grants that a new user's stacks need. Returns those that are still missing. */
export async function offerAllGrants(
  client: DaemonClient,
  { needs }: Handover,
  yes: boolean,
): Promise<Handover['needs']> {
  const missing = []
  for (const ofStack of needs) missing.push(await offerGrants(client, ofStack, yes))
  return missing
}

function parseSeconds(text: string): number {
  const ms = durationMs(text)
  if (ms === undefined) throw new InvalidArgumentError('It must be a duration such as 12h or 30d.')
  return Math.ceil(ms / 1000)
}
