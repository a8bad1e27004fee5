// A relative bind mount such as `./data` must keep its path on the node, even if a later deployment runs in another
// directory or on another machine. So each service records its paths in a label, as `{"./data":"/srv/shop/data"}`. This
// file writes and reads that label.
import { posix } from 'node:path'
import { repositoryOfImage } from '../../model/images/image-reference.js'
import { parseProjectPaths, projectPathsLabel } from '../../model/volumes/service-data.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { standardNames, type Project } from '../project.js'
import { overlap, resolveBindSource, type ProjectBind } from './binds.js'
import type { BindFacts, DeployedService } from './facts.js'
import type { NodeBind } from './on-node.js'

/**
 * Returns where a group of overlapping mounts is on the node, according to an earlier deployment. That deployment may
 * have run in another directory, or on another machine.
 * @param resolve turns a name such as `./data` into a path of this machine.
 * @returns a function that converts a path of this machine to the node's. Without a record, the two are the same.
 */
export function recordedPaths(
  group: readonly ProjectBind[],
  deployed: readonly DeployedService[],
  resolve: (name: string) => string,
): (source: string) => string {
  const records = []
  for (const { spec, data } of deployed) {
    for (const [name, nodePath] of Object.entries(readProjectPaths(spec))) {
      const localPath = resolve(name)
      if (!group.some(({ source }) => overlap(source, localPath))) continue
      const hasData = data.some(({ source }) => source === nodePath)
      records.push({ source: localPath, nodePath, hasData })
    }
  }
  const anchor = records.find(({ hasData }) => hasData) ?? records[0]
  return (source) => (anchor === undefined ? source : toNodePath(source, anchor))
}

/** Lists each path on the node that `recordedPaths` may choose for the paths among `sources`. */
export function listPossibleNodePaths(
  project: Project,
  sources: readonly string[],
  deployed: readonly Pick<DeployedService, 'spec'>[],
): readonly string[] {
  const paths = sources.filter((source) => source.startsWith('/'))
  const nodePaths = new Set<string>()
  for (const { spec } of deployed) {
    const recorded = parseProjectPaths(spec.Labels?.[projectPathsLabel]) ?? {}
    for (const [name, nodePath] of Object.entries(recorded)) {
      const anchor = { source: resolveBindSource(project, name), nodePath }
      for (const path of paths) nodePaths.add(toNodePath(path, anchor))
    }
  }
  return [...nodePaths]
}

/**
 * Converts a path of this machine to the node's.
 * @param anchor another path of the project, for which both forms are known.
 */
function toNodePath(source: string, anchor: { readonly source: string; readonly nodePath: string }): string {
  return posix.resolve(anchor.nodePath, posix.relative(anchor.source, source))
}

/**
 * Refuses to give a project the data of another one whose directory has the same name. For example, `blog/docker` and
 * `shop/docker` are both the stack `docker`, but one must not get the other's `./data`.
 * @throws {ComposeError} if the data's directory is another project on this machine, or shares no service with this one.
 *   Otherwise it is probably a second checkout of the same project.
 */
export function checkSameProject(
  { directory, isNamedAfterDirectory, model }: Project,
  { name, source, nodePath, refusal }: NodeBind,
  services: readonly ServiceSpec[],
  { realPath, deployed }: BindFacts,
): void {
  const other = posix.resolve(nodePath, posix.relative(source, directory))
  if (!isNamedAfterDirectory || realPath(other) === realPath(directory)) return

  const sharesService = services.some((service) =>
    deployed.some(
      ({ spec }) => spec.Name === service.Name || repositoryOfImage(spec) === repositoryOfImage(service),
    ),
  )
  const isComposeFile = (file: string) => realPath(posix.join(other, file)) !== undefined
  if (!sharesService || standardNames.some(isComposeFile))
    throw refusal(
      `${name} would be the data of the project in ${other}, whose stack is also named ${model.name}. Give this project a \`name\` of its own. If both are the same project, name it with -p ${model.name}`,
    )
}

/** Returns the label that `recordedPaths` reads in the next deployment. */
export function projectPathsLabels(
  paths: readonly (readonly [name: string, nodePath: string])[],
): Readonly<Record<string, string>> {
  const sorted = paths.toSorted(([a], [b]) => (a < b ? -1 : 1))
  return paths.length === 0 ? {} : { [projectPathsLabel]: JSON.stringify(Object.fromEntries(sorted)) }
}

/** @throws {Error} if somebody has damaged the label. */
function readProjectPaths({ Name, Labels }: ServiceSpec): Readonly<Record<string, string>> {
  const paths = parseProjectPaths(Labels?.[projectPathsLabel])
  if (paths !== undefined) return paths
  throw new Error(
    `service ${Name} has an invalid label ${projectPathsLabel}: want JSON such as {"./data":"/srv/shop/data"}`,
  )
}
