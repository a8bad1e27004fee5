import type { EngineInfo } from '../engine/responses.js'

/** Input of the checks. Each member is measured on its own. */
export interface Facts {
  readonly engine: EngineState
  /** Containers of swarm tasks that belong to another node ID, with their number. */
  readonly leftovers: ReadonlyMap<string, number>
  /** Absent: the containers are simulated. */
  readonly network: NetworkState | undefined
  readonly iptables: IptablesState
  readonly clusterPort: PortState
  /** UDP port of the data path. Absent: the containers are simulated. */
  readonly dataPort: PortState | undefined
  /** Other nodes whose containers get connections from here. */
  readonly peers: readonly CheckedPeer[]
  /** Why this node could not join or start in its swarm. Empty: nothing is wrong. */
  readonly swarmError: string
  /** Managers on other hosts. */
  readonly managers: readonly ManagerLink[]
  /** Absent outside of a swarm. */
  readonly certificate: CertificateTimes | undefined
  readonly space: { readonly path: string; readonly freeBytes: number }
  readonly sync: { readonly path: string; readonly medianMs: number }
  /** Only on managers. */
  readonly quorum: Quorum | undefined
  /** Addresses at which the API takes clients without a certificate, except loopback. */
  readonly openListeners: readonly string[]
  readonly clashes: readonly Clash[]
  /** Only on managers. */
  readonly backup: BackupTimes | undefined
  /** Versions of what takes part, in one line. */
  readonly versions: string
}

export interface EngineState {
  /** `Docker 28.2.2 at unix:///var/run/docker.sock` */
  readonly description: string
  /** `unix:///var/run/docker.sock`. Empty: the engine is simulated. */
  readonly url: string
  /** Why it does not answer. Else its answer to `GET /info`. */
  readonly answer: { readonly problem: string } | EngineInfo
}

export interface NetworkState {
  /** Packages whose programs are missing. */
  readonly missingPackages: readonly string[]
  /** Why overlay networks do not work on this node. Absent: they do. */
  readonly problem?: string
  /** Plans that the host refuses, one line each. */
  readonly failures: readonly string[]
  /** Chains that drop forwarded packets: `inet firewalld filter_FORWARD`. */
  readonly firewalls: readonly string[]
  /** Published ports that this host cannot serve, one sentence each. */
  readonly portWarnings: readonly string[]
}

export interface IptablesState {
  /** The output of `iptables -S` and `ip6tables -S`, by program. Empty if this node carries no overlay networks. */
  readonly listings: Readonly<Record<string, string>>
  /** Ports of the routing mesh. */
  readonly ports: readonly {
    readonly protocol: string
    readonly published: number
    readonly target: number
  }[]
  /** No network of the host has the usual addresses of Docker's `docker_gwbridge`. */
  readonly isDockerGatewayFree: boolean
}

export interface PortState {
  readonly port: number
  /** The program that has it, unless it is skepd itself. */
  readonly holder?: { readonly program: string; readonly pid: number }
  /** Whether this node needs the port now. Else only when it joins a swarm or is promoted. */
  readonly isNeeded: boolean
}

export interface CheckedPeer {
  readonly addr: string
  readonly isSilent: boolean
  readonly port: number
}

export interface ManagerLink {
  /** `10.0.0.1:2377` */
  readonly addr: string
  /** Code of the error: `ECONNREFUSED`, `ETIMEDOUT`. Absent: the manager answers. */
  readonly error?: string
  /** How far the manager's clock is ahead of this node's. Absent: it could not be asked. */
  readonly aheadMs?: number
  /** Largest packet that reached the manager, and the largest that this node sends. In bytes. */
  readonly largestPacket: number
  readonly mtu: number
  /** The interface that leads there. */
  readonly device: string
}

export interface CertificateTimes {
  readonly nowMs: number
  readonly issuedMs: number
  readonly expiresMs: number
}

export interface BackupTimes {
  readonly nowMs: number
  /** Since when there is something to back up. */
  readonly swarmCreatedMs: number
  /** Absent: there is no backup yet. */
  readonly lastMs?: number
}

export interface Quorum {
  readonly hasLeader: boolean
  readonly total: number
  readonly reachable: number
  /** How many more managers the swarm can lose and still accept changes. */
  readonly spare: number
  /** Names of managers that do not answer. */
  readonly silent: readonly string[]
  /** Entries of the log that reachable managers have yet to confirm, by name. Only the leader knows. */
  readonly lags: ReadonlyMap<string, number>
}

/** An overlay network and a route of the host that have addresses in common. */
export interface Clash {
  readonly network: string
  readonly subnet: string
  readonly route: string
  readonly device: string
}
