import { getLocalDigest, minStorageNodes } from '../../../model/images/local-images.js'
import { getHostname, type LocalImage, type Node, type Service } from '../../../model/objects.js'
import { argv, commandLine } from '../../../model/text/shell.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { listSpecsInUse } from '../../../manager/policy/good-release.js'
import {
  describeTransfer,
  isDrained,
  storesImages,
  listStorageNodes,
} from '../../../manager/policy/local-images.js'
import { nodeArgument } from '../../../manager/policy/node-argument.js'
import type { View } from '../../../store/schema.js'
import { listBuilders } from './plan.js'
import { isBeingStored } from './first-store.js'
import { problemId, type Problem, type Warning } from '../../../manager/problems/problem.js'

/** Finds an image without a registry that no live node has. A service needs it even while it has no tasks. */
export function missingImage(view: View, service: Service): readonly Problem[] {
  const spec = listSpecsInUse(view, service).find((spec) => {
    const needed = getLocalDigest(spec)
    return needed !== undefined && !isAvailable(view, needed)
  })
  if (spec === undefined) return []
  const digest = getLocalDigest(spec)
  const record = view.localImages.get(digest)
  const { Name: name } = spec
  const image = getImageName(spec)
  const stack = getStackName({ spec })
  const down = [...listStorageNodes(view, record), ...listBuilders(view, record)]
    .filter((node) => !isLive(node))
    .map((node) => nodeArgument(view, node))
    .sort()
    .join(' or ')
  const load = {
    text: `Build or load ${commandLine([image])} on a manager, and update the service there.`,
    command: argv('docker service update --detach', { '--image': image }, name),
  }
  const [manager] = (view.localImages.get(digest)?.cachedOn ?? [])
    .flatMap((nodeId) => view.nodes.get(nodeId) ?? [])
    .filter((node) => node.role === 'manager' && isLive(node))
  const takeBack = (from: Node) => ({
    text: `Or update the service on ${nodeArgument(view, from)}, whose engine still has the image.`,
    command: argv('docker service update --detach', name),
  })
  const deploy = (to: string) => ({
    text: "Deploy again from the project's directory, which builds the image.",
    command: argv('skep deploy', to),
  })
  return [
    {
      id: problemId('image', service.id, digest, down),
      kind: 'image-missing',
      text: `${name} needs the image ${image}, which ${describeLoss(record, down)}`,
      remedies: [
        ...(down ? [{ text: `Bring ${down} back.` }] : []),
        ...(stack === undefined ? [] : [deploy(stack)]),
        load,
        ...(manager === undefined ? [] : [takeBack(manager)]),
      ],
      services: [name],
    },
  ]
}

/** Finds an image of a service that one loss would destroy, and a rollback that has no image. */
export function findImageWarnings(view: View, service: Service): readonly Warning[] {
  const { spec, previousSpec } = service
  const { Name: name } = spec
  const digest = getLocalDigest(spec)
  const previous = getLocalDigest(previousSpec)
  const risks = listSpecsInUse(view, service).flatMap((used) => {
    const image = view.localImages.get(getLocalDigest(used))
    const risk = image && describeRisk(view, image)
    return risk === undefined ? [] : `the image ${getImageName(used)} of ${name} ${risk}`
  })
  const cannotRollBack = previous !== undefined && previous !== digest && !isAvailable(view, previous)
  return [
    ...new Set(risks),
    ...(cannotRollBack ? [`${name} cannot be rolled back: no live node has its previous image`] : []),
  ].map((text) => ({ text, services: [name] }))
}

function describeRisk(view: View, image: LocalImage): string | undefined {
  const live = listStorageNodes(view, image).filter(isLive)
  const [only] = live
  if (only === undefined) return undefined
  const isLeaving = live.length >= minStorageNodes && live.every(isDrained)
  if (live.length >= minStorageNodes && !isLeaving) return undefined
  const others = view.nodes
    .list()
    .filter((node) => !live.includes(node) && storesImages(node) && !(isLeaving && isDrained(node)))
  // A swarm of one node has one copy of everything.
  if (others.length === 0) return undefined
  const [attempt = ''] = others.flatMap((node) => {
    const text = describeTransfer(image, node.id)
    return text === '' ? [] : `; next: ${getHostname(node)}${text}`
  })
  if (isLeaving) return `is only on drained nodes: ${live.map(getHostname).sort().join(', ')}${attempt}`
  return `has only one copy, on ${getHostname(only)}${attempt}`
}

function isAvailable(view: View, digest: string): boolean {
  const image = view.localImages.get(digest)
  return listStorageNodes(view, image).some(isLive) || isBeingStored(view, image)
}

/** Completes the sentence about a missing image. @param down the names of its storage nodes. */
function describeLoss(image: LocalImage | undefined, down: string): string {
  if (down !== '') return 'only nodes that are down have'
  const [failure] = image !== undefined && image.manifest === undefined ? Object.values(image.failures) : []
  return failure === undefined ? 'no node has any longer' : `could not be stored (${failure})`
}

const isLive = ({ status }: Node) => status.state !== 'down'
const getImageName = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec?.Image?.split('@')[0] ?? ''
