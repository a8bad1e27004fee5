import { asText, valueAt } from '../../compose/tree.js'
import { nearest } from '../../model/text/nearest.js'
import { call } from '../../routes/call.js'
import type { NodeVolumeList } from '../../routes/schema/local-volumes.js'
import { confirm } from '../ask.js'
import { declarationHere } from '../names/declarations.js'
import { projectHere, stackHere } from '../names/index.js'
import { didYouMean, UnknownName } from '../names/resolve.js'
import { deletionText } from './text.js'
import { printAs } from '../flags.js'
import { connect } from '../target.js'

interface RemoveOptions {
  readonly node?: string
  readonly format: 'text' | 'json'
  readonly dryRun: boolean
  readonly yes: boolean
}

/** Lists the copies of volumes, asks, and deletes exactly those. */
export async function remove(
  wanted: readonly string[],
  { node, format, dryRun, yes }: RemoveOptions,
): Promise<void> {
  const api = connect()
  const all = await call(api, 'GET /skep/v1/volumes')
  for (const warning of all.warnings) console.error(`! the list may be incomplete: ${warning}`)
  const volumes = []
  for (const id of new Set(wanted.map((name) => fullName(all, name))))
    volumes.push(
      ...(await call(api, 'POST /skep/v1/volumes/{id}/remove/plan', { id, query: { node } })).volumes,
    )
  const toRemove = { ...all, volumes }
  printAs(format, toRemove, deletionText(toRemove))
  if (dryRun) return
  if (!yes) await confirm('Delete these volumes forever?')
  for (const { name, nodeId, hostname } of volumes) {
    await call(api, 'DELETE /skep/v1/volumes/{id}', { id: name, query: { node: nodeId } })
    if (format === 'text') console.log(`Deleted ${name} on ${hostname}.`)
  }
}

/** Unlike `findData`, this takes no service for its volumes, and prefers no meaning to another. */
function fullName({ volumes }: NodeVolumeList, wanted: string): string {
  // The swarm explains why it refuses a path.
  if (wanted.includes('/')) return wanted
  const [here, known] = [projectHere(), volumes.map(({ name }) => name)]
  const meanings = here === undefined ? [wanted] : [`${here.stack}_${wanted}`, wanted]
  const [name, other] = meanings.filter((meaning) => known.includes(meaning))
  if (other !== undefined)
    throw new Error(
      `${wanted} can mean volume ${name} or ${other}: write the first in full, or delete the second from another directory`,
    )
  // Otherwise a repeated `skep volume rm data` would delete somebody else's volume `data`.
  const declared = declaredName(wanted)
  if (declared !== undefined && declared !== name)
    throw new UnknownName(
      `${wanted} means volume ${declared} in this directory${known.includes(declared) ? ': write that name' : ", and no node has it: see 'skep volume ls'"}`,
    )
  if (name !== undefined) return name
  const hint = didYouMean(meanings.flatMap((meaning) => nearest(meaning, known))) ?? "See 'skep volume ls'"
  throw new UnknownName(`no node has volume ${wanted}. ${hint}`)
}

/** Returns the full name of the volume that this directory's project has under `key`. */
function declaredName(key: string): string | undefined {
  const volume = declarationHere('volumes', key)
  if (volume === undefined) return undefined
  return asText(valueAt(volume, ['name'])) ?? (valueAt(volume, ['external']) ? key : `${stackHere()}_${key}`)
}
