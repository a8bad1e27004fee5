import type { Packet } from './send.js'
import type { PacketEnd } from './tracer.js'

export type ProbeGoal = 'host' | 'gateway' | 'outside' | 'node' | 'virtual IP' | 'published port'

/** An attempt to reach something that containers need. */
export interface PathProbe {
  readonly goal: ProbeGoal
  /** Names the destination for the user, such as `10.0.0.2 in network db`. */
  readonly target: string
  /**
   * A reply to any of these packets is enough. There are several, because one container may have a firewall of its own.
   */
  readonly packets: readonly [Packet, ...Packet[]]
  /** The other node. */
  readonly nodeId?: string
  /** The UDP port that the other node must have open, such as `4789`. */
  readonly udpPort?: number
  readonly isEncrypted?: boolean
}

export interface PathProbeResult {
  readonly probe: PathProbe
  /** `refused` means that the destination or a firewall has reported the port as closed. */
  readonly outcome: 'answered' | 'refused' | 'lost' | 'untried'
  /** The size of the ping. */
  readonly bytes: number
  /** If a ping of full size was lost, the largest one that was answered. 0 if none was. */
  readonly largestBytes?: number
  /** If a probe of the gateway or the outside was lost: whether the router replies to the host's own ping. */
  readonly hasReplyForHost?: boolean | undefined
  readonly end?: PacketEnd
  /** Why the probe could not be sent. */
  readonly reason?: string
}
