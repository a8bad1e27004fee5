// The three orchestrators share this interface and these settings.
import type { Host } from '../../test/lib/hosts/host.js'
import { condaProgram } from '../../test/lib/images/packages.js'
import type { Group } from '../host/processes.js'

export const siteName = 'shop.test'

export interface Release {
  /** A new name replaces the containers. */
  readonly name: string
  readonly replicas: number
  /** Answers 500, but passes its health check. */
  readonly isBroken?: true
  /** Gets the database's address in `DATABASE`. */
  readonly usesDatabase?: true
}

/** Three hosts, of which each is a manager and runs Traefik on port 80. */
export interface Orchestrator {
  /** Its own processes. Undefined if it is a part of the engine. */
  readonly processes: Group | undefined
  /** Forms the cluster, and starts the proxies. */
  start(): Promise<void>
  /** Starts the orchestrator on a host that has rebooted. */
  resume(host: Host): Promise<void>
  leader(): Promise<Host>
  /** Deploys the image `shop`, and waits for the orchestrator's verdict. */
  deploy(release: Release): Promise<void>
  /** Starts the image `postgres` with a volume on this host. It may move to any other later. */
  startDatabase(host: Host): Promise<void>
  /** Does what the orchestrator itself offers to keep the database's rows. */
  protectDatabase?(): Promise<void>
  stop?(): Promise<void>
}

export const environmentOf = ({ name, isBroken }: Release) => ({ NAME: name, BROKEN: isBroken ? 'yes' : '' })

export const database = {
  directory: '/var/lib/postgresql/data',
  environment: { POSTGRES_HOST_AUTH_METHOD: 'trust' },
}

/** The proxies mount the program into the image `site`, which saves the import of 266 MB. */
export const traefikPath = (): string => condaProgram('traefik', '3.7')

/** The rivals' proxies get the timeouts and retries of Skep's. They also check each replica, to notice a dead host. */
export const traefikFlags = [
  '--entrypoints.web.address=:80',
  '--global.checknewversion=false',
  '--providers.providersthrottleduration=10ms',
  '--serverstransport.forwardingtimeouts.dialtimeout=750ms',
  '--serverstransport.forwardingtimeouts.idleconntimeout=300ms',
]
export const traefikLabels = [
  'traefik.enable=true',
  `traefik.http.routers.web.rule=Host(\`${siteName}\`)`,
  'traefik.http.routers.web.middlewares=retry',
  'traefik.http.middlewares.retry.retry.attempts=5',
  ...['path=/health', 'interval=1s', 'timeout=900ms'].map(
    (setting) => `traefik.http.services.web.loadbalancer.healthcheck.${setting}`,
  ),
]
