// The RPCs with which a node attaches a standalone container (`docker run --network`) to a swarm network. The managers
// reserve the container's addresses in an "attachment": a task that belongs to no service.

import { Type, type Static, type TSchema } from 'typebox'
import type { NetworkIdentity } from '../../manager/control/attachments.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import { defineCall, kilobytes, megabytes, type Callee } from '../../wire/rpc/index.js'

/** The length is limited because every manager stores these names. */
const Name = Type.String({ maxLength: 255 })
const Names = Type.Array(Name, { maxItems: 256 })
const AttachSchema = Type.Object({
  containerId: Name,
  network: Name,
  addresses: Type.Array(Name, { maxItems: 2 }),
  names: Names,
})
/** The fields are not validated here, because the managers have already validated them. */
const Attachment = Type.Unsafe<AssignedTask>({ type: 'object' })

const attachmentCall = <Request extends TSchema, Reply extends TSchema>(
  name: string,
  request: Request,
  reply: Reply,
) =>
  defineCall({
    name,
    callers: ['manager', 'worker'],
    servedBy: 'manager',
    request,
    reply,
    // The timeout must be longer than the leader's wait for an address.
    limits: { requestBytes: 256 * kilobytes, replyBytes: 64 * megabytes, timeoutMs: 15_000, perPeer: 32 },
  })

/**
 * The calls that attach a node's standalone containers to swarm networks. They are documented on `Attachments` in
 * `src/manager/control`.
 */
export const attachmentCalls = {
  find: attachmentCall(
    'find-network',
    Type.Object({ network: Name }),
    Type.Unsafe<NetworkIdentity>({ type: 'object' }),
  ),
  attach: attachmentCall('attach-network', AttachSchema, Attachment),
  rename: attachmentCall(
    'name-attachment',
    Type.Object({ id: Type.String(), containerId: Name, names: Names }),
    Type.Null(),
  ),
  detach: attachmentCall('detach-network', Type.Object({ id: Type.String() }), Type.Null()),
  list: attachmentCall(
    'network-attachments',
    Type.Object({ containerId: Type.Optional(Name) }),
    Type.Array(Attachment),
  ),
}

/** A node's side of `attachmentCalls`. */
export interface AttachmentClient {
  find(network: string): Promise<NetworkIdentity>
  attach(args: Static<typeof AttachSchema>): Promise<AssignedTask>
  rename(id: string, containerId: string, names: readonly string[]): Promise<unknown>
  detach(id: string): Promise<unknown>
  list(containerId?: string): Promise<readonly AssignedTask[]>
}

export function attachmentClient(managers: Pick<Callee, 'call'>): AttachmentClient {
  const { find, attach, rename, detach, list } = attachmentCalls
  return {
    find: (network) => managers.call(find, { network }),
    attach: (args) => managers.call(attach, args),
    rename: (id, containerId, names) => managers.call(rename, { id, containerId, names }),
    detach: (id) => managers.call(detach, { id }),
    list: (containerId) => managers.call(list, containerId === undefined ? {} : { containerId }),
  }
}
