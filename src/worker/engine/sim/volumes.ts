import type { Env } from '../../../env/env.js'
import { badRequest } from '../../../model/errors.js'
import type { SimEvents } from './events.js'

export interface SimVolume {
  readonly name: string
  readonly driver: string
  readonly labels: Readonly<Record<string, string>>
  readonly options: Readonly<Record<string, string>>
  readonly createdAtMs: number
  /** True if the volume was created without a name. `docker rm -v` removes it with its container. */
  readonly anonymous: boolean
}

const namePattern = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/

/** The volumes of one simulated engine. They hold no data. */
export class SimVolumes {
  readonly #env: Env
  readonly #events: SimEvents
  readonly #byName = new Map<string, SimVolume>()

  constructor(env: Env, events: SimEvents) {
    this.#env = env
    this.#events = events
  }

  list(): readonly SimVolume[] {
    return [...this.#byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Adds a volume that an earlier run of the daemon saved. */
  restore(volume: SimVolume): void {
    this.#byName.set(volume.name, volume)
  }

  forget(name: string): void {
    this.#byName.delete(name)
  }

  get(name: string): SimVolume | undefined {
    return this.#byName.get(name)
  }

  /**
   * Returns the volume with this name, and creates it if needed.
   * @param name empty for an anonymous volume.
   * @throws {SwarmError} InvalidArgument for a name that Docker does not allow.
   */
  ensure(
    name: string,
    options: {
      driver?: string | undefined
      labels?: Readonly<Record<string, string>> | null | undefined
      options?: Readonly<Record<string, string>> | null | undefined
    } = {},
  ): SimVolume {
    const present = this.#byName.get(name)
    if (present !== undefined) return present
    if (name.length === 1) {
      throw badRequest('volume name is too short, names should be at least two alphanumeric characters')
    }
    if (name !== '' && !namePattern.test(name)) {
      throw badRequest(
        `create ${name}: "${name}" includes invalid characters for a local volume name, only ` +
          `"[a-zA-Z0-9][a-zA-Z0-9_.-]" are allowed. If you intended to pass a host directory, use absolute path`,
      )
    }
    const volume: SimVolume = {
      name: name === '' ? this.#env.randomBytes(32).toString('hex') : name,
      driver: options.driver === undefined || options.driver === '' ? 'local' : options.driver,
      labels: options.labels ?? {},
      options: options.options ?? {},
      createdAtMs: this.#env.nowMs(),
      anonymous: name === '',
    }
    this.#byName.set(volume.name, volume)
    this.#events.emit('volume', 'create', volume.name, { driver: volume.driver })
    return volume
  }

  remove(volume: SimVolume): void {
    if (this.#byName.delete(volume.name)) {
      this.#events.emit('volume', 'destroy', volume.name, { driver: volume.driver })
    }
  }
}
