import { tolerating } from '../../client/daemon-client.js'
import { asText, getValueAt } from '../../compose/tree.js'
import { findSimilarNames } from '../../model/text/nearest.js'
import { call } from '../../routes/call.js'
import type { NodeVolumeList } from '../../routes/schema/local-volumes.js'
import { confirm } from '../ask.js'
import { findLocalDeclaration } from '../names/declarations.js'
import { findCurrentProject, getCurrentStack } from '../names/index.js'
import { didYouMean, UnknownName } from '../names/resolve.js'
import { formatDeletion } from './text.js'
import { setOutcome } from '../outcome.js'
import { connect } from '../target.js'

interface RemoveOptions {
  readonly node?: string
  readonly dryRun: boolean
  readonly yes: boolean
}

/** Implements `skep volume rm`: lists the volumes' copies on all nodes, asks, and deletes exactly those. */
export async function remove(wanted: readonly string[], { node, dryRun, yes }: RemoveOptions): Promise<void> {
  const api = connect()
  const list = await call(api, 'GET /skep/v1/volumes', { query: { skipSizes: true } })
  for (const warning of list.warnings) console.error(`! the list may be incomplete: ${warning}`)
  const volumes = []
  for (const id of new Set(wanted.map((name) => resolveVolumeName(list, name)))) {
    const plan = await call(api, 'POST /skep/v1/volumes/{id}/remove/plan', { id, query: { node } })
    volumes.push(...plan.volumes)
  }
  const toRemove = { ...list, volumes }
  setOutcome(toRemove)
  console.log(formatDeletion(toRemove))
  if (dryRun) return
  if (!yes) await confirm('Delete these volumes forever?')
  const deleted = new Set<string>()
  for (const { name, driver, nodeId, hostname } of volumes) {
    // All nodes may share a plugin's volume, and then it is gone with the first.
    const mayBeGone = driver !== 'local' && deleted.has(name)
    const request = call(api, 'DELETE /skep/v1/volumes/{id}', { id: name, query: { node: nodeId } })
    const response = await tolerating(mayBeGone ? [404] : [], request)
    deleted.add(name)
    console.log(
      response === undefined ? `${hostname} no longer lists ${name}.` : `Deleted ${name} on ${hostname}.`,
    )
  }
}

/**
 * Returns a volume's full name. This is stricter than `findData`: it accepts no service's name in place of its volumes,
 * and refuses an ambiguous name.
 */
function resolveVolumeName({ volumes }: NodeVolumeList, wanted: string): string {
  // Pass a path on, because the swarm's refusal explains why it cannot be removed.
  if (wanted.includes('/')) return wanted
  const here = findCurrentProject()
  const known = volumes.map(({ name }) => name)
  const meanings = here === undefined ? [wanted] : [`${here.stack}_${wanted}`, wanted]
  const [name, other] = meanings.filter((meaning) => known.includes(meaning))
  if (other !== undefined)
    throw new Error(
      `${wanted} can mean volume ${name} or ${other}: write the first in full, or delete the second from another directory`,
    )
  // A name that the project declares means only its volume. Otherwise a second `skep volume rm data` would delete
  // somebody else's volume `data`.
  const declared = findDeclaredName(wanted)
  if (declared !== undefined && declared !== name) {
    const remedy = known.includes(declared)
      ? ': write that name'
      : ", and no node has it: see 'skep volume ls'"
    throw new UnknownName(`${wanted} means volume ${declared} in this directory${remedy}`)
  }
  if (name !== undefined) return name
  const hint =
    didYouMean(meanings.flatMap((meaning) => findSimilarNames(meaning, known))) ?? "See 'skep volume ls'"
  throw new UnknownName(`no node has volume ${wanted}. ${hint}`)
}

/** Returns the full name of the volume that this directory's project has under `key`. */
function findDeclaredName(key: string): string | undefined {
  const volume = findLocalDeclaration('volumes', key)
  if (volume === undefined) return undefined
  const explicitName = asText(getValueAt(volume, ['name']))
  if (explicitName !== undefined) return explicitName
  return getValueAt(volume, ['external']) ? key : `${getCurrentStack()}_${key}`
}
