import { posix } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Project, ReadFile } from '../../../compose/project.js'
import { findCycle } from '../../../model/stacks/dependencies.js'
import { isSameTag, parseImageReference } from '../../../model/images/image-reference.js'
import type { BuildModel, ComposeModel, ServiceModel } from '../../../compose/model.js'
import {
  buildxKeys,
  resolveContext,
  resolveDockerfile,
  serviceOfContext,
  toBuildCall,
  type BuildCall,
} from './arguments.js'
import { secretsInLabels } from '../../../compose/references.js'
import { mapServices } from '../../../compose/stack/report.js'
import { postOrder } from '../select.js'

export interface ImageBuild {
  /** The service's name in the Compose file. */
  readonly service: string
  readonly image: string
  /** All tags of the image: `image`, followed by `build.tags`. */
  readonly tags: readonly string[]
  /** When to pull the image instead of building it. `first` pulls only if the image has not been built before. */
  readonly pull: 'never' | 'first' | 'always'
  /** The first option in the Compose `build` section that requires the buildx plugin, if any. */
  readonly buildxKey: string | undefined
  readonly call: BuildCall
  /** See `resolveDockerfile`. */
  readonly dockerfile: string | undefined
}

type Fail = (text: string, ...path: readonly string[]) => never

/**
 * Extracts a project's builds, ordered so that base images are built first.
 * @returns the builds, and the project with an `image` in every service and without build-only secrets.
 * @throws {ComposeError} for a build that cannot work.
 */
export function splitBuilds(
  project: Project,
  exists: (path: string) => boolean,
): { readonly builds: readonly ImageBuild[]; readonly project: Project } {
  const { model: written, positions } = project
  const createFail =
    (key: string): Fail =>
    (text, ...keys) => {
      throw positions.error(text, ['services', key, ...keys])
    }
  const model = mapServices(written, (service, key) =>
    service.build ? { ...service, image: service.image || builtImageName(written, key) } : service,
  )

  const builds: ImageBuild[] = []
  for (const key of inBuildOrder(model, createFail)) {
    const service = model.services[key] ?? {}
    const { build, image = '' } = service
    if (build === undefined) continue
    checkBuild(build, service, createFail(key))
    checkInputs(build, model, exists, createFail(key))
    const call = toBuildCall(build, service, model)
    const other = builds.find(
      (other) => isSameTag(other.image, image) && !isDeepStrictEqual(other.call, call),
    )
    if (other !== undefined)
      createFail(key)(`${other.service} builds another image under this name: rename one of them`, 'image')
    builds.push({
      service: key,
      image,
      tags: [image, ...(build.tags ?? [])],
      pull: getPullPolicy(written.services[key] ?? {}),
      buildxKey: buildxKeys.find((name) => Boolean(build[name])),
      call,
      dockerfile: resolveDockerfile(build),
    })
  }

  const mounted = Object.values(model.services).flatMap(({ secrets = [] }) => secrets)
  const used = [...mounted.map(({ source }) => source), ...secretsInLabels(model)]
  const secrets = Object.entries(model.secrets).filter(([key]) => used.includes(key))
  return { builds, project: { ...project, model: { ...model, secrets: Object.fromEntries(secrets) } } }
}

/** Returns the name of the image of a service that has a `build`, but no `image`. */
export const builtImageName = ({ name }: ComposeModel, key: string): string => `${name}-${key}`.toLowerCase()

/** Returns the builds of the services with these keys, and those whose images they use. */
export function selectBuilds(builds: readonly ImageBuild[], model: ComposeModel, keys: readonly string[]) {
  const needed = postOrder(keys, createBaseLookup(model))
  return builds.filter(({ service }) => needed.includes(service))
}

const createBaseLookup =
  ({ services }: ComposeModel) =>
  (key: string) =>
    Object.values(services[key]?.build?.additional_contexts ?? {}).flatMap(
      (context) => serviceOfContext(context) ?? [],
    )

function getPullPolicy({ image, pull_policy: policy = 'missing' }: ServiceModel): ImageBuild['pull'] {
  if (!image || policy === 'build' || policy === 'never') return 'never'
  return policy === 'missing' || policy === 'if_not_present' ? 'first' : 'always'
}

function inBuildOrder(model: ComposeModel, createFail: (key: string) => Fail): readonly string[] {
  const [{ services }, bases] = [model, createBaseLookup(model)]
  const cycle = findCycle(Object.keys(services), bases)
  if (cycle !== undefined)
    createFail(cycle[0] ?? '')(`builds use each other: ${cycle.join(' -> ')}`, 'build', 'additional_contexts')
  // Build a service after its `depends_on` services, because its Dockerfile may use one of their images in FROM.
  const started = postOrder(Object.keys(services), (key) => Object.keys(services[key]?.depends_on ?? {}))
  return postOrder(started, bases)
}

function checkBuild(build: BuildModel, service: ServiceModel, fail: Fail): void {
  const isTag = (name: string) => parseImageReference(name) !== undefined && !name.includes('@')
  const { image = '', platform } = service
  if (!isTag(image)) fail(`a build cannot be named ${image}: set image to NAME or NAME:TAG`, 'image')
  for (const tag of build.tags ?? [])
    if (!isTag(tag)) fail(`invalid tag ${tag}: write NAME or NAME:TAG`, 'build', 'tags')
  if (build.dockerfile !== undefined && build.dockerfile_inline !== undefined)
    fail('has both dockerfile and dockerfile_inline: remove one', 'build')
  if (platform !== undefined && build.platforms?.includes(platform) === false)
    fail(`lacks the service's platform: add ${platform}`, 'build', 'platforms')
}

function checkInputs(
  build: BuildModel,
  model: ComposeModel,
  exists: (path: string) => boolean,
  fail: Fail,
): void {
  const isMissing = (path: string) => posix.isAbsolute(path) && !exists(path)
  const need = (path: string, ...keys: readonly string[]) => {
    if (isMissing(path)) fail(`cannot find ${path}: create it, or correct the path`, 'build', ...keys)
  }
  need(resolveContext(build), 'context')
  const dockerfile = resolveDockerfile(build) ?? ''
  if (isMissing(dockerfile.replace(/\/Dockerfile$/, '/dockerfile'))) need(dockerfile, 'dockerfile')
  for (const [name, context] of Object.entries(build.additional_contexts ?? {})) {
    need(context, 'additional_contexts', name)
    const other = serviceOfContext(context)
    if (other === undefined || model.services[other]?.build !== undefined) continue
    const text = `no service ${other} with a build is deployed: add it, or activate its profile`
    fail(text, 'build', 'additional_contexts', name)
  }
  for (const { source } of build.secrets ?? []) {
    const { file, content, environment } = model.secrets[source] ?? {}
    if (file !== undefined) need(file, 'secrets')
    else if (content === undefined) {
      const remedy =
        environment === undefined ? 'give it a file or a variable' : `set the variable ${environment}`
      fail(`secret ${source} has no value on this machine: ${remedy}`, 'build', 'secrets')
    }
  }
}

/** Merges the builds that differ only in their tags into the first of them. */
export function mergedBuilds(builds: readonly ImageBuild[]): readonly ImageBuild[] {
  return builds.flatMap((build) => {
    const same = builds.filter(({ call }) => isDeepStrictEqual(call, build.call))
    return same[0] === build ? { ...build, tags: [...new Set(same.flatMap(({ tags }) => tags))] } : []
  })
}

/** Returns the earlier builds whose images a build may use. If its Dockerfile does not tell, these are all of them. */
export function findBases(
  { dockerfile, call }: ImageBuild,
  earlier: readonly ImageBuild[],
  readFile: ReadFile,
): readonly ImageBuild[] {
  const read = (path: string) => (posix.isAbsolute(path) ? readFile(path)?.toString() : undefined)
  const text = dockerfile === undefined ? call.input : read(dockerfile)
  const uses = text?.replaceAll(/\\\r?\n/g, '').match(/^\s*FROM\s.*|\bfrom=\S+/gim)
  if (!uses || uses.some((use) => use.includes('$'))) return earlier
  const named = [...uses, ...call.args.filter((flag) => flag.startsWith('--build-context='))].join(' ')
  // Docker also finds `library/base:latest` as `base`.
  return earlier.filter(({ tags }) =>
    tags.some((tag) => named.includes(posix.basename(tag).replace(/:.*/, ''))),
  )
}
