import type { Static, TSchema } from 'typebox'
import type { Control } from '../../../src/manager/control/interface.js'
import type { CertificateRequest } from '../../../src/manager/ca-server.js'
import type { IssuedCertificate } from '../../../src/wire/issued-certificate.js'
import type { ForwardedWrite } from '../../../src/manager/forwarding-control.js'
import type { JoinRaftSchema } from '../../../src/manager/manager-members.js'
import type { TunnelRequest } from '../../../src/manager/manager.js'
import type { LogRequest } from '../../../src/model/logs.js'
import type { Tables } from '../../../src/model/objects.js'
import type { AttachmentClient } from '../../../src/node/attachments/calls.js'
import type { DiscoveryRequest, DiscoveryResponse } from '../../../src/node/discovery/calls.js'
import type { MemberContext } from '../../../src/raft/index.js'
import type { Frame } from '../../../src/raft/transport/frames.js'
import type { Action } from '../../../src/store/action.js'
import type { ArchiveRecord } from '../../../src/worker/transfer/archive/format.js'
import type { csiCalls } from '../../../src/wire/transfer/csi-calls.js'
import type { imageCalls } from '../../../src/wire/transfer/image-calls.js'
import type { usageCall } from '../../../src/wire/transfer/usage-call.js'
import type { volumeCalls } from '../../../src/wire/transfer/volume-calls.js'
import type { AgentMessage, LogFrame, ManagerMessage, RelayFrame } from '../../../src/wire/index.js'

type Calls<T> = {
  [K in keyof T]: T[K] extends (...args: infer A) => Promise<infer R> ? { args: A; result: R } : never
}

type NodeCalls<T extends Record<string, Record<'args' | 'result', { schema: TSchema }>>> = {
  [K in keyof T]: {
    [Part in 'args' | 'result']: Static<T[K][Part]['schema']>
  }
}

/** The types of all data that one node writes and another one reads. */
export interface Roots {
  log: {
    tables: Tables
    actions: { [Op in Action['op']]: keyof Extract<Action, { op: Op }> }
    member: MemberContext
  }
  wire: {
    agent: AgentMessage
    manager: ManagerMessage
    relay: RelayFrame
    raft: Frame
    logs: { request: LogRequest; frame: LogFrame }
    certificate: { request: CertificateRequest; response: IssuedCertificate }
    joinRaft: Static<typeof JoinRaftSchema>
    tunnel: TunnelRequest
    discovery: { request: DiscoveryRequest; response: DiscoveryResponse }
    attachments: Calls<AttachmentClient>
    volumes: { calls: NodeCalls<typeof volumeCalls>; archive: ArchiveRecord }
    images: NodeCalls<typeof imageCalls>
    usage: NodeCalls<{ read: typeof usageCall }>
    csi: NodeCalls<typeof csiCalls>
    forwarded: ForwardedWrite
    writes: Calls<Control>
  }
}
