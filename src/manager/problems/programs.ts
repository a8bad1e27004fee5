import { clusterOf } from '../../model/cluster-of.js'
import type { Service } from '../../model/objects.js'
import {
  followedImage,
  isFollowed,
  isUnsafe,
  programs,
  versionInTag,
  type ImageProgram,
} from '../../model/programs.js'
import { argv, inline, type Argv } from '../../model/shell.js'
import { isProxy, proxyName } from '../../model/sites.js'
import { isRunning } from '../../model/task-predicates.js'
import type { View } from '../../store/schema.js'
import type { Warning } from './problem.js'

const { traefik, restic } = programs
const updateCommand = argv('skep host upgrade --images')

/** Finds a proxy whose tasks run a Traefik with known vulnerabilities. A node's report counts more than the tag. */
export function proxyWarnings(
  view: View,
  { id, spec: { Name: name = '', Labels } }: Service,
): readonly Warning[] {
  if (!isProxy(Labels)) return []
  for (const { spec, status } of view.tasks.by('service', id).filter(isRunning)) {
    const image = spec.ContainerSpec?.Image ?? ''
    const version = status.container?.proxyVersion ?? versionInTag(traefik, image)
    if (version === undefined || !isUnsafe(traefik, version)) continue
    const option = { '--image': followedImage(traefik, image) }
    const ofOwn = isFollowed(traefik, image) ? updateCommand : argv('skep http on', option)
    const command = name === proxyName ? ofOwn : argv('docker service update', option, name)
    return [{ text: `${name} runs ${unsafeText(traefik, version, command)}`, services: [name] }]
  }
  return []
}

/** Finds a backup target whose image names a restic with known vulnerabilities. */
export function resticWarnings(view: View): readonly Warning[] {
  const image = clusterOf(view)?.backupTarget?.image ?? ''
  const version = versionInTag(restic, image)
  if (version === undefined || !isUnsafe(restic, version)) return []
  const command = isFollowed(restic, image)
    ? updateCommand
    : argv('skep backup target', { '--image': followedImage(restic, image) }, '...')
  return [{ text: `backups run ${unsafeText(restic, version, command)}`, services: [] }]
}

const unsafeText = ({ name, oldestSafe }: ImageProgram, version: string, command: Argv) =>
  `${name} ${version}, which lacks the security fixes of ${oldestSafe}: run ${inline(command)}`
