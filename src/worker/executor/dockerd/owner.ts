import { createHash } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { hostname } from 'node:os'

/** The label of a task's container that names the skepd that created it: `MACHINE:DATA_ROOT`. */
export const ownerLabel = 'skep.owner'

/**
 * Distinguishes this daemon's containers from those of another skepd on the same engine. A node ID cannot do this,
 * because it changes with each join, and is lost with the data root.
 */
export class Owner {
  /** The value of `ownerLabel` for new containers. */
  readonly label: string
  readonly #prefix: string

  /** @param machine identifies the host, or the container in which skepd runs. */
  constructor(dataRoot: string, machine = machineId()) {
    this.#prefix = `${createHash('sha256').update(`skep ${machine}`).digest('hex').slice(0, 12)}:`
    this.label = this.#prefix + dataRoot
  }

  /** Whether a container is this daemon's, or that of a daemon on this machine whose data root no longer exists. */
  isResponsibleFor(label = ''): boolean {
    if (label === this.label) return true
    if (!label.startsWith(this.#prefix)) return false
    try {
      return statSync(label.slice(this.#prefix.length), { throwIfNoEntry: false }) === undefined
    } catch {
      // The data root belongs to another user.
      return false
    }
  }
}

/** Returns the machine ID, or else the host name. Most container images have no machine ID. */
function machineId(): string {
  const path = '/etc/machine-id'
  return (existsSync(path) && readFileSync(path, 'utf8').trim()) || hostname()
}
