import { abortable } from '../../../env/abortable.js'
import { groupBy } from '../../../env/group-by.js'
import { imageKey } from '../../../model/images/image-reference.js'
import { anonymousName } from '../../../model/volumes/local-volumes.js'
import { tolerating } from '../../../client/client.js'
import type { EngineDirectories } from '../../engine/directories.js'
import type { ImageInspect, ImageSummary } from '../../../client/responses.js'
import type { EngineDisk, EngineSizes, PulledImage } from '../engine-disk.js'
import type { PullProgress } from '../../../model/images/pull-progress.js'
import { fullId, type EngineApi } from '../../engine/api.js'
import { taskIdLabel } from '../container-config.js'
import { finishedStates } from './container-states.js'
import type { PullRecords } from './pull-records.js'

/** Pulls images for tasks, and remembers which of them the engine lacked. Only those are Skep's to remove. */
export class ImageCache implements EngineDisk {
  directories: EngineDirectories | undefined
  readonly #api: EngineApi
  readonly #records: PullRecords
  #removal: Promise<unknown> = Promise.resolve()
  #last: { readonly image: string; readonly found: ImageInspect | undefined } | undefined
  #running = 0
  #pulls = 0

  constructor(api: EngineApi, records: PullRecords) {
    this.#api = api
    this.#records = records
  }

  get isPulling(): boolean {
    return this.#running > 0
  }

  get pulls(): number {
    return this.#pulls
  }

  /** Whether the engine has the image. This counts as a use. */
  async hasImage(image: string, signal: AbortSignal): Promise<boolean> {
    return (await this.#find(image, signal)) !== undefined
  }

  /** Describes an image that was just looked for or pulled. That usually takes no further call to the engine. */
  async inspect(image: string, signal: AbortSignal): Promise<ImageInspect | undefined> {
    return (this.#last?.image === image ? this.#last.found : undefined) ?? this.#find(image, signal)
  }

  /**
   * Gives `tag` to the image of a task's container that was created from `image` or `tag`, if the engine has lost that
   * name. `docker system prune -a` takes all names but one even from an image in use.
   * @returns whether there is such a container.
   */
  async retag(image: string, tag: string, signal: AbortSignal): Promise<boolean> {
    for (const { Id, Image, ImageID } of await this.#api.listContainers({ label: [taskIdLabel] })) {
      signal.throwIfAborted()
      if (ImageID === undefined || Image !== ImageID) continue
      const name = (await this.#api.findContainer(Id))?.Config.Image
      if (name === undefined || (name !== tag && imageKey(name) !== imageKey(image))) continue
      await this.#api.tagImage(ImageID, tag)
      return true
    }
    return false
  }

  /** See `EngineApi.pullImage`. */
  async pullImage(
    image: string,
    registryAuth: string | undefined,
    signal: AbortSignal,
    progress?: PullProgress,
  ): Promise<void> {
    this.#running++
    try {
      const before = await this.#find(image, signal)
      // The user may have the same image by its digest.
      const present = before === undefined ? await this.#api.listImages() : [before]
      await this.#api.pullImage(image, registryAuth, signal, progress)
      // A pull that has ended must be recorded, even if its task has gone meanwhile.
      const after = await this.#api.findImage(image)
      this.#last = { image, found: after }
      if (after === undefined) return
      const [id, name] = [fullId(after.Id), imageKey(image)]
      const wasPresent = present.some(({ Id }) => fullId(Id) === id)
      if (wasPresent && (before !== undefined || this.#records.get(id) === undefined)) return
      // If the pull has moved a user's tag, the tag stays the user's. The image can go once the tag has moved on.
      if (before !== undefined && this.#records.get(fullId(before.Id))?.names.includes(name) !== true)
        this.#records.use({ id, names: [`${getRepository(name)}@`] })
      else this.#record(after, name)
    } finally {
      this.#running--
    }
  }

  /** Notes that a task has used the image until now. */
  noteUse(image: string): void {
    const record = this.#records.all.findLast(({ names }) => names.includes(imageKey(image)))
    if (record !== undefined) this.#records.use(record)
  }

  async pulledImages(): Promise<readonly PulledImage[]> {
    const records = this.#records.all
    // Ask the engine even without records, so that a prune does not report success while the engine is down.
    const images = new Map((await this.#api.listImages()).map((image) => [fullId(image.Id), image]))
    const users = groupBy(await this.#api.listContainers(), ({ ImageID = '' }) => fullId(ImageID))
    this.#records.forget(records.map(({ id }) => id).filter((id) => !images.has(id)))
    return records.flatMap(({ id, names: own }) => {
      const image = images.get(id)
      if (image === undefined || hasOtherName(image, own)) return []
      return { id, names: listNames(image), containers: (users.get(id) ?? []).map(({ Id }) => Id) }
    })
  }

  removeImage(image: PulledImage): Promise<void> {
    const removal = this.#remove(image.id)
    this.#removal = removal.catch(() => undefined)
    return removal
  }

  async removableContainers(ids: readonly string[]): Promise<readonly string[]> {
    const all = ids.length === 0 ? [] : await this.#api.listContainers()
    // Keep containers with anonymous volumes. Skep deletes no volume to free space, so these would be orphaned.
    const removable = all.filter(
      ({ State = '', Mounts }) =>
        finishedStates.has(State) && !Mounts?.some(({ Name = '' }) => anonymousName.test(Name)),
    )
    return ids.filter((id) => removable.some(({ Id }) => Id === id))
  }

  /** Fails if the container runs. Its volumes stay. */
  async removeContainer(id: string): Promise<void> {
    await this.#api.send('DELETE', `/containers/${id}`)
  }

  async sizes(signal: AbortSignal): Promise<EngineSizes> {
    const { Images, Volumes, BuildCache } = await this.#api.diskUsage(signal)
    const known = (size = 0) => Math.max(0, size)
    const sum = (sizes: readonly (number | undefined)[] = []) => sizes.map(known).reduce((a, b) => a + b, 0)
    return {
      imageBytes: new Map(
        Images?.map(({ Id, Size, SharedSize }) => [fullId(Id), known(known(Size) - known(SharedSize))]),
      ),
      volumeBytes: sum(Volumes?.map(({ UsageData }) => UsageData?.Size)),
      buildCacheBytes: sum(BuildCache?.map(({ Size }) => Size)),
    }
  }

  async #find(image: string, signal: AbortSignal): Promise<ImageInspect | undefined> {
    await abortable(signal, this.#removal)
    const found = await this.#api.findImage(image, signal)
    this.#last = { image, found }
    const record = found && this.#records.get(fullId(found.Id))
    if (record !== undefined) this.#records.use(record)
    return found
  }

  #record(image: ImageSummary, name: string): void {
    const id = fullId(image.Id)
    const names = [...new Set([...(this.#records.get(id)?.names ?? []), name])]
    // The engine had the image before, under a user's name.
    if (hasOtherName(image, names)) return
    this.#records.use({ id, names })
    this.#pulls++
  }

  /** Looks at the image again first, because a user may have tagged it since it was listed. */
  async #remove(id: string): Promise<void> {
    const image = await this.#api.findImage(id)
    const own = this.#records.get(id)?.names ?? []
    if (image !== undefined && hasOtherName(image, own)) throw new Error('a user has given it a name')
    // Engines remove an image by its ID only if it has one name. Only this last step checks for containers.
    const names = image === undefined ? [] : listNames(image).filter((name) => own.includes(name))
    for (const name of [...names.slice(1), id]) await tolerating([404], this.#api.removeImage(name))
    this.#records.forget([id])
  }
}

function listNames({ RepoTags, RepoDigests }: ImageSummary): readonly string[] {
  const names = [...(RepoTags ?? []), ...(RepoDigests ?? [])].filter((name) => !name.includes('<none>'))
  return [...new Set(names.map(imageKey))]
}

const getRepository = (key: string): string => key.replace(/@.*|:[^:/]*$/, '')

/** Whether the image has a name that no pull of `own` gave it. A pull adds digests of its repository by itself. */
function hasOtherName(image: ImageSummary, own: readonly string[]): boolean {
  return listNames(image).some((name) =>
    name.includes('@') ? !own.map(getRepository).includes(getRepository(name)) : !own.includes(name),
  )
}
