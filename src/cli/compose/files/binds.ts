import { posix } from 'node:path'
import { isWithin } from '../../../model/local-volumes.js'
import type { ShippedEntry } from '../../../model/shipped-files.js'
import type { Mount, ServiceSpec } from '../../../model/spec/index.js'
import type { MountModel } from '../model.js'
import { ComposeError } from '../positions.js'
import type { Project } from '../project.js'

/** The content of a path on the machine that deploys. */
export type PathContent =
  | { readonly kind: 'missing' }
  | { readonly kind: 'entries'; readonly entries: readonly ShippedEntry[] }
  /** `reason` completes "./data …". */
  | { readonly kind: 'unshippable'; readonly reason: string }

/** One bind mount of one service. */
export interface Bind {
  readonly service: ServiceSpec
  /** An item of the service's `Mounts`. */
  readonly mount: Mount
  readonly source: string
  readonly target: string
  /** As the Compose file has it. */
  readonly written: MountModel
  /** The source for people: `./data`. */
  readonly name: string
  /** An error with the file and line of the mount. */
  readonly refusal: (text: string) => ComposeError
}

/** A bind mount of files of the project, as opposed to a path of the node. */
export interface ProjectBind extends Bind {
  readonly content: PathContent
}

/** The bind mounts of a project's services. */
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

/** Whether two mounts show some of the same files. */
export function overlap(a: Bind, b: Bind): boolean {
  return isWithin(a.source, b.source) || isWithin(b.source, a.source)
}

/** Git keeps no empty folders, so projects put such a file into them. */
const placeholder = /^\.\/\.(gitkeep|keep|gitignore)$/

/** Whether a new, empty folder could take the place of the content. */
export function isBlank(content: PathContent): boolean {
  if (content.kind !== 'entries') return content.kind === 'missing'
  return content.entries.every(({ path, kind }) =>
    path === '.' ? kind === 'folder' : placeholder.test(path),
  )
}
