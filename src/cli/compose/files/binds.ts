import { posix } from 'node:path'
import { isWithin } from '../../../model/local-volumes.js'
import type { ShippedEntry } from '../../../model/shipped-files.js'
import type { Mount, ServiceSpec } from '../../../model/spec/index.js'
import type { MountModel } from '../model.js'
import { ComposeError } from '../positions.js'
import type { Project } from '../project.js'

/** What `skep deploy` found at a bind mount's source path on the machine where it runs. */
export type PathContent =
  | { readonly kind: 'missing' }
  | { readonly kind: 'entries'; readonly entries: readonly ShippedEntry[] }
  /** The files cannot be packed into a secret and sent to the nodes. Messages print `reason` right after the path. */
  | { readonly kind: 'unshippable'; readonly reason: string }

export interface Bind {
  readonly service: ServiceSpec
  /** The corresponding entry in the service's `Mounts`. */
  readonly mount: Mount
  readonly source: string
  readonly target: string
  /** The mount as written in the Compose file. */
  readonly written: MountModel
  /** The source path as shown in messages, such as `./data`. */
  readonly name: string
  /** Creates an error that points to this mount's line in the Compose file. */
  readonly refusal: (text: string) => ComposeError
}

/** A bind mount of files in the user's project or home folder, as opposed to a path on the node. */
export interface ProjectBind extends Bind {
  readonly content: PathContent
}

export function bindsOf(
  { model, positions, directory }: Project,
  services: readonly ServiceSpec[],
): readonly Bind[] {
  const all = Object.entries(model.services).flatMap(([key, { volumes = [] }]) =>
    volumes.map((written, at) => ({ key, written, path: ['services', key, 'volumes', String(at)] })),
  )
  return services.flatMap((service) =>
    mountsOf(service).flatMap((mount) => {
      const { Type, Source: source = '', Target: target = '' } = mount
      const same = all.filter(({ written }) => written.source === source && written.target === target)
      const found = same.find(({ key }) => `${model.name}_${key}` === service.Name) ?? same[0]
      if (Type !== 'bind' || found === undefined) return []
      const { written, path } = found
      const isInProject = written['x-origin'] !== undefined && isWithin(source, directory)
      const name = isInProject ? `./${posix.relative(directory, source)}` : source
      const refusal = (text: string) => new ComposeError(text, path, positions.at(path))
      return [{ service, mount, source, target, written, name, refusal }]
    }),
  )
}

export function mountsOf({ TaskTemplate: task }: ServiceSpec): readonly Mount[] {
  return task?.ContainerSpec?.Mounts ?? []
}

/** Whether the source of one mount contains the source of the other. */
export function overlap(a: Bind, b: Bind): boolean {
  return isWithin(a.source, b.source) || isWithin(b.source, a.source)
}

/** Files such as `.gitkeep`, which only exist because Git cannot store empty folders. */
const placeholder = /^\.\/\.(gitkeep|keep|gitignore)$/

/**
 * Whether the path holds no real data: it is missing, or is a folder that is empty except for files like `.gitkeep`.
 */
export function isBlank(content: PathContent): boolean {
  if (content.kind !== 'entries') return content.kind === 'missing'
  return content.entries.every(({ path, kind }) =>
    path === '.' ? kind === 'folder' : placeholder.test(path),
  )
}
