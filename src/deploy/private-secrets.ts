// Compose mounts a secret's file, so its mode and owner apply in the container. A swarm sends a copy, which everyone can
// read by default. This step keeps the copy of a private file private.
import type { FileReferenceModel } from '../compose/keys/types.js'
import { ownValue } from '../env/own.js'
import { errorText } from '../model/errors.js'
import { usesLocalImage } from '../model/images/local-images.js'
import type { ContainerSpec, ServiceSpec } from '../model/spec/index.js'
import { getPreparedService } from '../model/stacks/pre-start.js'
import type { DeployContext } from './context.js'
import type { DeployStep } from './draft.js'
import { findImageToInspect } from './image-volumes.js'
import { keyOfService } from './refusals.js'

type SecretFile = NonNullable<NonNullable<ContainerSpec['Secrets']>[number]['File']>

/** A file that not everyone may read, on the machine that deploys. */
interface PrivateFile {
  readonly mode: number
  readonly uid: number
  readonly gid: number
}

export const protectSecrets: DeployStep = async ({ services }, context) => {
  const protectedServices: ServiceSpec[] = []
  for (const spec of services) protectedServices.push(await protectService(spec, context))
  return { services: protectedServices }
}

async function protectService(spec: ServiceSpec, context: DeployContext): Promise<ServiceSpec> {
  const { TaskTemplate: task = {} } = spec
  const { ContainerSpec: container = {} } = task
  if (container.Secrets === undefined) return spec
  const { model } = context.project
  const key = keyOfService(getPreparedService(spec) ?? spec.Name, model) ?? ''
  const references = ownValue(model.services, key)?.secrets ?? []

  const Secrets = []
  for (const secret of container.Secrets) {
    const { File = {} } = secret
    const reference = references.find(({ source, target = source }) => target === File.Name)
    const file = reference && findPrivateFile(reference, context)
    if (reference === undefined || file === undefined) Secrets.push(secret)
    else
      Secrets.push({ ...secret, File: { ...File, ...(await chooseAccess(spec, reference, file, context)) } })
  }
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...container, Secrets } } }
}

/** Returns undefined if the secret has no such file, or the service chooses its `mode`. */
function findPrivateFile(
  { source, mode }: FileReferenceModel,
  { project, files }: DeployContext,
): PrivateFile | undefined {
  const path = ownValue(project.model.secrets, source)?.file
  if (mode !== undefined || path === undefined) return undefined
  const content = files.read(path)
  const [file] = content.kind === 'entries' ? content.entries : []
  return file === undefined || (file.mode & 0o004) !== 0 ? undefined : file
}

async function chooseAccess(
  spec: ServiceSpec,
  { source, target = source, uid, gid }: FileReferenceModel,
  file: PrivateFile,
  context: DeployContext,
): Promise<SecretFile> {
  const current = context.current.find(({ Name }) => Name === spec.Name)
  const deployed = findDeployedFile(current, target)
  const userId = uid ?? (await findUserId(spec, context))
  if (gid !== undefined) return { UID: userId ?? '0', GID: gid, Mode: 0o440 }
  if (userId === undefined && deployed !== undefined) return deployed
  if (uid !== undefined || (userId !== undefined && userId !== '0'))
    return { UID: userId ?? '0', GID: '0', Mode: 0o400 }

  // Without this capability, even root reads only its own files.
  if (!overridesModes(spec.TaskTemplate?.ContainerSpec)) return { UID: '0', GID: '0', Mode: 0o400 }
  // An entrypoint may start as root, and drop to a user that no setting names. As under Compose, the file's owner can
  // read the secret then. The deploying user's ID says nothing about that user, and must not restart the service.
  if (file.uid === context.files.ownUid && deployed !== undefined && deployed.UID !== '0') return deployed
  const hasGroup = (file.mode & 0o040) !== 0
  return { UID: String(file.uid), GID: hasGroup ? String(file.gid) : '0', Mode: hasGroup ? 0o440 : 0o400 }
}

/** Returns the service's present file with this name, if it is private. */
function findDeployedFile(current: ServiceSpec | undefined, name: string): SecretFile | undefined {
  const secrets = current?.TaskTemplate?.ContainerSpec?.Secrets ?? []
  const file = secrets.find(({ File }) => File?.Name === name)?.File
  return ((file?.Mode ?? 0o444) & 0o004) === 0 ? file : undefined
}

function overridesModes({ CapabilityDrop = [], CapabilityAdd = [] }: ContainerSpec = {}): boolean {
  const covers = (names: readonly string[]) => names.includes('ALL') || names.includes('CAP_DAC_OVERRIDE')
  return !covers(CapabilityDrop) || covers(CapabilityAdd)
}

/** Returns the ID of the user that a service's container starts as. Warns and returns undefined if it is unknown. */
async function findUserId(spec: ServiceSpec, context: DeployContext): Promise<string | undefined> {
  const [written = ''] = (spec.TaskTemplate?.ContainerSpec?.User ?? '').split(':')
  if (written === 'root') return '0'
  if (/^\d+$/.test(written)) return written
  try {
    return await readUserId(spec, written, context)
  } catch (error) {
    // A deployer may have no engine, and the manager's may be down.
    context.warn(
      `${spec.Name} may be unable to read its private secrets, because its user is unknown: ${errorText(error)}. Give the service a numeric user, or each secret a uid`,
    )
    return undefined
  }
}

/** @param written the name in the service's `user`, or an empty string. */
async function readUserId(spec: ServiceSpec, written: string, context: DeployContext): Promise<string> {
  const { images } = context
  const reference = findImageToInspect(spec, context)
  const mustPull = (await images.find(reference)) === undefined && !usesLocalImage(spec.Labels)
  const failure = mustPull ? await images.pull(reference) : undefined
  const image = await images.find(reference)
  if (image === undefined) throw new Error(failure ?? 'the engine lacks its image')

  const [user = ''] = (written || (image.Config?.User ?? '')).split(':')
  if (user === '' || user === 'root') return '0'
  if (/^\d+$/.test(user)) return user
  const id = await images.findUserId(reference, user, spec.Name ?? '')
  if (id === undefined) throw new Error(`its image has no user ${user}`)
  return id
}
