import { Type, type Static, type TSchema } from 'typebox'
import type { NetworkIdentity } from '../../manager/control/attachments.js'
import { taskAssignment } from '../../manager/dispatcher/assignment-set.js'
import type { Manager } from '../../manager/manager.js'
import type { AssignedTask } from '../../model/assigned-task.js'
import { clusterError } from '../../model/errors.js'
import { Shape } from '../../model/shape.js'

/** Names of the RPCs to the leader that attach standalone containers to swarm networks. */
const findCall = 'find-network'
const attachCall = 'attach-network'
const nameAttachmentCall = 'name-attachment'
const detachCall = 'detach-network'
const attachmentsCall = 'network-attachments'

/** The length is limited because every manager stores these names. */
const Name = Type.String({ maxLength: 255 })
const Names = Type.Array(Name, { maxItems: 256 })
const AttachSchema = Type.Object({
  containerId: Name,
  network: Name,
  addresses: Type.Array(Name, { maxItems: 2 }),
  names: Names,
})
const NameSchema = Type.Object({ id: Type.String(), containerId: Name, names: Names })
const FindSchema = Type.Object({ network: Name })
const DetachSchema = Type.Object({ id: Type.String() })
const ListSchema = Type.Object({ containerId: Type.Optional(Name) })

/**
 * The RPCs that a node sends to the leader to attach standalone containers to swarm networks. They are documented on
 * `Attachments` in `src/manager/control`.
 */
export interface AttachmentClient {
  find(network: string): Promise<NetworkIdentity>
  attach(args: Static<typeof AttachSchema>): Promise<AssignedTask>
  rename(id: string, containerId: string, names: readonly string[]): Promise<unknown>
  detach(id: string): Promise<unknown>
  list(containerId?: string): Promise<readonly AssignedTask[]>
}

export function attachmentClient(call: (name: string, args: unknown) => Promise<unknown>): AttachmentClient {
  return {
    find: (network) => call(findCall, { network }) as Promise<NetworkIdentity>,
    attach: (args) => call(attachCall, args) as Promise<AssignedTask>,
    rename: (id, containerId, names) => call(nameAttachmentCall, { id, containerId, names }),
    detach: (id) => call(detachCall, { id }),
    list: (containerId) => call(attachmentsCall, { containerId }) as Promise<readonly AssignedTask[]>,
  }
}

type AttachmentHandler = (manager: Manager, nodeId: string, args: unknown) => Promise<unknown>

/** The leader's handlers for attachment calls, by name. A node can only access the attachments of its own containers. */
export const attachmentHandlers: Readonly<Record<string, AttachmentHandler>> = {
  [findCall]: checked(FindSchema, ({ attachments }, _nodeId, { network }) =>
    Promise.resolve(attachments.find(network)),
  ),
  [attachCall]: checked(AttachSchema, async (manager, nodeId, args) =>
    taskAssignment(manager.view, await manager.attachments.attach({ ...args, nodeId })),
  ),
  [nameAttachmentCall]: checked(NameSchema, (manager, nodeId, { id, containerId, names }) =>
    manager.attachments.rename(nodeId, id, containerId, names),
  ),
  [detachCall]: checked(DetachSchema, (manager, nodeId, { id }) => manager.attachments.detach(nodeId, id)),
  [attachmentsCall]: checked(ListSchema, ({ attachments, view }, nodeId, { containerId }) =>
    Promise.resolve(attachments.list(nodeId, containerId).map((task) => taskAssignment(view, task))),
  ),
}

function checked<S extends TSchema>(
  schema: S,
  handler: (manager: Manager, nodeId: string, args: Static<S>) => Promise<unknown>,
): AttachmentHandler {
  const shape = new Shape(schema)
  return (manager, nodeId, args) => {
    if (!shape.validate(args)) throw clusterError('InvalidArgument', 'malformed request about an attachment')
    return handler(manager, nodeId, args)
  }
}
