import { Type, type Static, type TSchema } from 'typebox'
import type { NetworkIdentity } from '../../control/attachments.js'
import { taskAssignment } from '../../dispatcher/index.js'
import type { Manager } from '../../manager/manager.js'
import type { AssignedTask } from '../../model/assigned-task.js'
import { clusterError } from '../../model/errors.js'
import { Shape } from '../../model/shape.js'

/** Calls to the leader about containers that users connect to networks of the swarm. */
const findCall = 'find-network'
const attachCall = 'attach-network'
const nameAttachmentCall = 'name-attachment'
const detachCall = 'detach-network'
const attachmentsCall = 'network-attachments'

/** All managers keep what a node sends here, so it is bounded. */
const Name = Type.String({ maxLength: 255 })
const Names = Type.Array(Name, { maxItems: 256 })
const AttachSchema = Type.Object({
  containerId: Name,
  network: Name,
  addresses: Type.Array(Name, { maxItems: 2 }),
  names: Names,
})
const NameSchema = Type.Object({ id: Type.String(), names: Names })
const FindSchema = Type.Object({ network: Name })
const DetachSchema = Type.Object({ id: Type.String() })
const ListSchema = Type.Object({ containerId: Type.Optional(Name) })

/** A node's side of the calls. `Attachments` in `src/control` describes them. */
export interface AttachmentClient {
  find(network: string): Promise<NetworkIdentity>
  attach(args: Static<typeof AttachSchema>): Promise<AssignedTask>
  rename(id: string, names: readonly string[]): Promise<unknown>
  detach(id: string): Promise<unknown>
  list(containerId?: string): Promise<readonly AssignedTask[]>
}

export function attachmentClient(call: (name: string, args: unknown) => Promise<unknown>): AttachmentClient {
  return {
    find: (network) => call(findCall, { network }) as Promise<NetworkIdentity>,
    attach: (args) => call(attachCall, args) as Promise<AssignedTask>,
    rename: (id, names) => call(nameAttachmentCall, { id, names }),
    detach: (id) => call(detachCall, { id }),
    list: (containerId) => call(attachmentsCall, { containerId }) as Promise<readonly AssignedTask[]>,
  }
}

type Answer = (manager: Manager, nodeId: string, args: unknown) => Promise<unknown>

/** The leader's answers. A node speaks for its own containers only. */
export const attachmentAnswers: Readonly<Record<string, Answer>> = {
  [findCall]: checked(FindSchema, ({ attachments }, _nodeId, { network }) =>
    Promise.resolve(attachments.find(network)),
  ),
  [attachCall]: checked(AttachSchema, async (manager, nodeId, args) =>
    taskAssignment(manager.view, await manager.attachments.attach({ ...args, nodeId })),
  ),
  [nameAttachmentCall]: checked(NameSchema, (manager, nodeId, { id, names }) =>
    manager.attachments.rename(nodeId, id, names),
  ),
  [detachCall]: checked(DetachSchema, (manager, nodeId, { id }) => manager.attachments.detach(nodeId, id)),
  [attachmentsCall]: checked(ListSchema, ({ attachments, view }, nodeId, { containerId }) =>
    Promise.resolve(attachments.list(nodeId, containerId).map((task) => taskAssignment(view, task))),
  ),
}

function checked<S extends TSchema>(
  schema: S,
  answer: (manager: Manager, nodeId: string, args: Static<S>) => Promise<unknown>,
): Answer {
  const shape = new Shape(schema)
  return (manager, nodeId, args) => {
    if (!shape.fits(args)) throw clusterError('InvalidArgument', 'malformed request about an attachment')
    return answer(manager, nodeId, args)
  }
}
