import { memoize } from '../../env/memoize.js'
import type { Node } from '../../model/objects.js'
import { canonicalize, NodeDescriptionSchema, NodeSpecSchema } from '../../model/spec/index.js'
import type { ManagerStatus } from '../backend.js'
import { stringifyExact } from './json.js'
import { toMetaFields, omitEmpty } from './meta.js'

const encodeWorker = memoize((node: Node) => Buffer.from(`${encodeOpenNode(node)}}`))

/** Encodes a node as Docker's JSON. Shape: moby api/types/swarm/node.go. */
export function encodeNode(node: Node, manager: ManagerStatus | undefined): Buffer {
  if (manager === undefined) return encodeWorker(node)
  // The manager status is not cached, because it changes independently of the node object. Managers are few.
  const status = omitEmpty({ Leader: manager.leader, Reachability: manager.reachability, Addr: manager.addr })
  return Buffer.from(`${encodeOpenNode(node)},"ManagerStatus":${stringifyExact(status)}}`)
}

/** Returns a node's cached JSON, without the closing brace so that the caller can append `ManagerStatus`. */
const encodeOpenNode = memoize((node: Node) => {
  const { state, message, addr } = node.status
  return stringifyExact({
    ...toMetaFields(node),
    Spec: canonicalize(NodeSpecSchema, node.spec),
    Description: toDescription(node),
    Status: { State: state, ...omitEmpty({ Message: message, Addr: addr }) },
  }).slice(0, -1)
})

function toDescription({ description }: Node): object {
  const known = canonicalize(NodeDescriptionSchema, description ?? {})
  return {
    ...omitEmpty({ Hostname: known.Hostname }),
    Platform: known.Platform ?? {},
    Resources: known.Resources ?? {},
    Engine: known.Engine ?? {},
    TLSInfo: known.TLSInfo ?? {},
    ...omitEmpty({ CSIInfo: known.CSIInfo }),
  }
}
