// Adds a job for each `pre_start` hook. This comes late in a deployment, because a job must get exactly the image,
// the mounts and the constraints that the other steps have chosen for its service.
import { isConstrainedToNode } from '../compose/files/binds.js'
import { toPreStartNames } from '../compose/stack/adapt/swarm-names.js'
import { addDefaultTag } from '../compose/stack/container.js'
import { withLocalDataLabels } from '../compose/stack/local-data.js'
import { toPreStartJob } from '../compose/stack/pre-start.js'
import { ownValue } from '../env/own.js'
import { usesLocalImage } from '../model/images/local-images.js'
import { isGlobal } from '../model/services/service-mode.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { stackImageLabel } from '../model/stacks/stack.js'
import { listSpecMounts } from '../model/volumes/local-volumes.js'
import { isData } from '../model/volumes/mount-kinds.js'
import { asLocal, getImage, withImage } from './choose-image.js'
import type { DeployStep } from './draft.js'
import { pinImages } from './pin-images.js'
import { keyOfService } from './refusals.js'

export const addPreStartJobs: DeployStep = async (draft, context) => {
  const { model } = context.project
  const jobs: ServiceSpec[] = []
  /** The jobs whose image no service has. */
  const unpinned: ServiceSpec[] = []
  const warnings: string[] = []
  for (const spec of draft.services) {
    const key = keyOfService(spec.Name, model) ?? ''
    const service = ownValue(model.services, key)
    if (!service?.pre_start?.length) continue

    const names = toPreStartNames(model.name, key, service)
    for (const [index, hook] of service.pre_start.entries()) {
      const job = toPreStartJob(names[index] ?? '', hook, spec)
      const image = addDefaultTag(hook.image || service.image || '')
      const source = [spec, ...draft.services].find((other) => getWrittenImage(other) === image)
      if (source === undefined) unpinned.push(withImage(job, image, []))
      else jobs.push(withImageOf(job, source))
    }
    if (!context.isOneHost) warnings.push(...warnOfOtherCopies(spec))
  }

  const pinned = await pinImages({ ...draft, services: unpinned }, context)
  return {
    services: [...draft.services, ...jobs, ...(pinned.services ?? [])],
    warnings: [...warnings, ...(pinned.warnings ?? [])],
  }
}

/** Returns a service's image as the Compose file has it. */
function getWrittenImage({ Labels }: ServiceSpec): string {
  return addDefaultTag(Labels?.[stackImageLabel] ?? '')
}

function withImageOf(job: ServiceSpec, source: ServiceSpec): ServiceSpec {
  const spec = withImage(job, getImage(source), source.TaskTemplate?.Placement?.Platforms ?? [])
  return usesLocalImage(source.Labels) ? asLocal(spec) : spec
}

/** A job runs on one node. Only shared data makes sure that the service's tasks run there too. */
function warnOfOtherCopies(written: ServiceSpec): readonly string[] {
  const spec = withLocalDataLabels(written)
  if (isGlobal(spec) || isConstrainedToNode(spec)) return []
  const mounts = listSpecMounts(spec).filter(({ isReadOnly }) => !isReadOnly)
  const hasOneCopy = spec.Labels?.['skep.volume-copies'] === 'one'
  if (mounts.length === 0 || (hasOneCopy && mounts.some((mount) => isData(spec, mount)))) return []
  const targets = mounts.map(({ target }) => target).join(', ')
  return [
    `${spec.Name}: pre_start prepares ${targets} on one node, but its tasks may run on others. Constrain it to one node, or use post_start`,
  ]
}
