import { spawn, spawnSync } from 'node:child_process'
import { createInterface } from 'node:readline'
import { stripVTControlCharacters } from 'node:util'
import type { ImageInspect } from '../../client/responses.js'
import { findBases, mergeBuilds, type ImageBuild } from '../compose/builds/builds.js'
import { env } from '../env.js'
import { readIfThere } from '../files.js'
import { announce, secondsText } from '../progress-view.js'
import type { Positions } from '../../compose/positions.js'
import { errorText } from '../../model/errors.js'
import { isSameTag } from '../../model/images/image-reference.js'
import { builtImageLabel } from '../../model/images/local-images.js'
import type { ManagerImages, ShowStep } from '../../deploy/manager-images.js'
import type { ImageBuilder } from '../../deploy/context.js'
import { findBuildCommand } from './build-command.js'

/** Builds images with the user's docker CLI. */
export class Builder implements ImageBuilder {
  #builds: readonly ImageBuild[]
  readonly #images: ManagerImages
  readonly #positions: Positions
  readonly #environment: NodeJS.ProcessEnv
  readonly #showStep: ShowStep | undefined
  /** The image ID that each tag pointed to before the build. */
  readonly #formerIds = new Map<string, string | undefined>()

  /**
   * @param environment environment variables that make the docker CLI build on the manager's engine.
   * @param showStep folds each build into one line. Its log then appears only if it fails.
   */
  constructor(
    builds: readonly ImageBuild[],
    images: ManagerImages,
    positions: Positions,
    environment: NodeJS.ProcessEnv,
    showStep?: ShowStep,
  ) {
    this.#showStep = showStep
    this.#builds = builds
    this.#images = images
    this.#positions = positions
    this.#environment = environment
  }

  /** Tries to pull each image instead of building it, if `pull_policy` allows. */
  async plan(running: readonly string[]): Promise<readonly string[]> {
    const needed = []
    for (const build of this.#builds) if (!(await this.#isPulled(build, running))) needed.push(build)
    this.#builds = needed
    return needed.flatMap(({ tags }) => tags)
  }

  async #isPulled({ service, image, pull }: ImageBuild, running: readonly string[]): Promise<boolean> {
    if (pull === 'never') return false
    const wasBuilt = running.some((name) => isSameTag(name, image)) || isBuilt(await this.#images.find(image))
    if (pull === 'first' && wasBuilt) return false
    const failure = await this.#images.pull(image)
    console.error(
      failure === undefined
        ? `! ${service} uses ${image} from its registry: to build it, add --build or set pull_policy: build`
        : `! ${service} is built, because ${image} cannot be pulled: ${failure}`,
    )
    return failure === undefined
  }

  /**
   * Builds each image once, as soon as its bases are built. Prints the progress to standard error.
   * @throws {ComposeError} if a build fails, or before the first build if a tool is missing.
   */
  async build(): Promise<void> {
    this.#checkTools()
    const builds = mergeBuilds(this.#builds)
    const remember = async (tag: string) => this.#formerIds.set(tag, (await this.#images.find(tag))?.Id)
    await Promise.all(builds.flatMap(({ tags }) => tags).map(remember))
    const planned = builds.map(
      (build, at) => [build, findBases(build, builds.slice(0, at), readIfThere)] as const,
    )
    const failure = new AbortController()
    const running = new Map<ImageBuild, Promise<void>>()
    for (const [build, bases] of planned) {
      const ready = Promise.all(bases.flatMap((base) => running.get(base) ?? []))
      const done = ready.then(() => this.#show(build, builds.length > 1, failure.signal))
      running.set(
        build,
        done.catch((error: unknown) => failure.abort(error)),
      )
    }
    // Wait for all builds, even after a failure, so that none is still running when `restoreTags` is called.
    await this.#images.changing(Promise.all(running.values()))
    failure.signal.throwIfAborted()
  }

  /** @param sharesOutput whether several builds run at once. Each line then starts with the service's name. */
  async #show(build: ImageBuild, sharesOutput: boolean, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const tags = build.tags.join(', ')
    const print = (line: string) => console.error(`${build.service} | ${line}`)
    if (this.#showStep === undefined) {
      console.error(`Building ${tags}`)
      return this.#run(build, signal, sharesOutput ? print : undefined)
    }
    const log: string[] = []
    const startMs = env.monotonicMs()
    try {
      await this.#showStep(
        () => [`Building ${tags}`, log.findLast(Boolean)?.trim() ?? []].flat().join(': '),
        () => this.#run(build, signal, (line) => log.push(line)),
      )
    } catch (error) {
      // Print only the log of the build that failed first. The others were cancelled, and their logs would hide it.
      if (!signal.aborted) log.forEach(print)
      throw error
    }
    const time = ` in ${secondsText(env.monotonicMs() - startMs)}`
    announce(process.stderr, 'done', { text: `Built ${tags}` }, { text: time, style: 'dim' })
  }

  /** @param onLine gets the build's log. Without it, `docker` writes to standard error itself. */
  async #run(build: ImageBuild, signal: AbortSignal, onLine?: (line: string) => void): Promise<void> {
    const { tags, call } = build
    const own = [...tags.map((tag) => `--tag=${tag}`), `--label=${builtImageLabel}=true`]
    const { path, variables } = findBuildCommand(this.#environment)
    const docker = spawn(path, ['build', ...own, ...call.args], {
      cwd: call.directory,
      env: { ...variables, ...call.variables },
      stdio: onLine ? 'pipe' : ['pipe', process.stderr, process.stderr],
      signal,
    })
    // A build that fails early does not read its input.
    docker.stdin?.on('error', () => undefined).end(call.input)
    for (const input of [docker.stdout, docker.stderr])
      if (input !== null)
        createInterface({ input }).on('line', (line) => onLine?.(stripVTControlCharacters(line)))
    let isMissing = false
    docker.on('error', (error: NodeJS.ErrnoException) => (isMissing = error.code === 'ENOENT'))
    const status = await new Promise((resolve) => docker.once('close', resolve))
    if (isMissing) this.#fail(build, 'needs the docker CLI on this machine: install it')
    if (status !== 0) this.#fail(build, 'docker build failed, so nothing was deployed')
  }

  /**
   * Undoes the tagging done by `build`: moves each tag back to its previous image, or warns if that fails.
   * @param outdated these tags are removed instead. Their older build would count as new if it got its tag again.
   */
  async restoreTags(outdated: readonly string[] = []): Promise<void> {
    for (const [tag, id] of this.#formerIds) {
      // Only warn, because throwing here would hide the error that made the deployment fail.
      await this.#images
        .setTag(tag, outdated.includes(tag) ? undefined : id)
        .catch((error: unknown) =>
          console.error(`! ${tag} may name a build that was not deployed: ${errorText(error)}`),
        )
    }
  }

  #checkTools(): void {
    const hasBuildx = () =>
      spawnSync('docker', ['buildx', 'version'], { env: this.#environment, stdio: 'ignore' }).status === 0
    const modern = this.#builds.find(({ buildxKey }) => buildxKey !== undefined)
    if (modern?.buildxKey !== undefined && !hasBuildx())
      this.#fail(modern, "needs Docker's plugin buildx on this machine: install it", modern.buildxKey)
  }

  #fail({ service }: ImageBuild, text: string, ...keys: readonly string[]): never {
    throw this.#positions.error(text, ['services', service, 'build', ...keys])
  }
}

/** True if the image was built on this engine, by Skep or another tool. A pull must not replace such an image. */
export function isBuilt(image: ImageInspect | undefined): boolean {
  if (image === undefined) return false
  return image.Config?.Labels?.[builtImageLabel] === 'true' || (image.RepoDigests ?? []).length === 0
}
