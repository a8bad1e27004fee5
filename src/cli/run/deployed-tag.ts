// CI often chooses the image with a variable of its shell, as in `app:${TAG:-1}`. A task must not fall back to the default.
import type { DaemonClient } from '../../client/daemon-client.js'
import type { Project } from '../../compose/project.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { getImage } from '../../deploy/choose-image.js'
import { ownValue } from '../../env/own.js'
import { SwarmError } from '../../model/errors.js'
import { getLocalDigest } from '../../model/images/local-images.js'
import { editServices } from '../compose/select.js'
import { listStackServices } from '../names/index.js'

/** Returns the variables that the swarm has refused to lose, if all of them choose images. */
export function listLostTags(error: unknown, { variables, environment }: Project): readonly string[] {
  const remedies = error instanceof SwarmError ? error.details.remedies : undefined
  const names = remedies?.find(({ option }) => option === 'changeVariable')?.values ?? []
  return names.every((name) => variables.inImages.has(name) && !ownValue(environment, name)) ? names : []
}

/**
 * Gives a service its deployed image. One that is not deployed gets that of another with the same `image` in the file.
 * @returns undefined if there is none.
 */
export async function withDeployedImage(
  api: DaemonClient,
  project: Project,
  key: string,
): Promise<Project | undefined> {
  const { name: stack, services } = project.model
  const { image: written, build } = services[key] ?? {}
  const twins = Object.keys(services).filter(
    (other) => written !== undefined && services[other]?.image === written,
  )
  const deployed = await listStackServices(api, stack)
  const [current] = [key, ...twins].flatMap((one) =>
    deployed.filter(({ spec }) => spec.Name === toServiceName(stack, one)),
  )
  if (current === undefined) return undefined
  // A build cannot have a digest. The deployment finds the release by its tag.
  const isBuilt = build !== undefined || getLocalDigest(current.spec) !== undefined
  const image = isBuilt ? getImage(current.spec).replace(/@.*/, '') : getImage(current.spec)
  return editServices(project, (service) => (service.image === written ? { image } : {}))
}
