import { isDeepStrictEqual } from 'node:util'
import Type from 'typebox'
import type { Env } from '../../env/env.js'
import { replaceFile } from '../../env/io.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { systemFiles } from '../../env/system-files.js'
import { tryOr } from '../../env/expected-errors.js'
import { Shape } from '../../model/validation/shape.js'
import { parseGateway, type Gateway, type GatewaySettings } from './gateway.js'
import { readSavedState } from './saved-state.js'

const settingsShape = new Shape(
  Type.Unsafe<GatewaySettings>(
    Type.Object({
      Config: Type.Array(Type.Object({ Subnet: Type.String() })),
      Options: Type.Record(Type.String(), Type.String()),
    }),
  ),
)

/** Keeps the settings of the gateway network in a file, because `docker network prune` deletes them from the engine. */
export class SavedGateway {
  readonly #path: string
  readonly #removeNamespace: () => Promise<unknown>
  readonly #changes = new SerialQueue()
  #current: Gateway | undefined
  #isOpen = false

  /** @param removeNamespace removes the gateway namespace and its link to the host. `current` is undefined meanwhile. */
  constructor(env: Env, path: string, removeNamespace: () => Promise<unknown>) {
    this.#path = path
    this.#removeNamespace = removeNamespace
    const settings = readSavedState(env, path, settingsShape, () => systemFiles.read(path))
    // Ignore saved settings that have no usable subnet. The engine's settings are then used instead.
    this.#current = settings && tryOr(undefined, () => parseGateway(settings), RangeError)
  }

  get current(): Gateway | undefined {
    return this.#current
  }

  /**
   * Whether `open` has been called since skepd started or since `close`. Until then, `current` comes from the file and
   * may be obsolete, because the node may no longer be in a swarm.
   */
  get isOpen(): boolean {
    return this.#isOpen
  }

  /**
   * @returns the gateway, and whether this call has opened it or changed its settings.
   * @throws {RangeError} if the settings have no IPv4 subnet.
   */
  open(settings: GatewaySettings): Promise<{ readonly gateway: Gateway; readonly isNew: boolean }> {
    return this.#changes.run(async () => {
      const old = this.#current
      const wasOpen = this.#isOpen
      this.#isOpen = true
      if (old !== undefined && isDeepStrictEqual(old.settings, settings))
        return { gateway: old, isNew: !wasOpen }
      const gateway = parseGateway(settings)
      await replaceFile(systemFiles, this.#path, JSON.stringify(settings), 0o600)
      // Remove the old namespace first, because applying a plan cannot change the host's end of the link.
      this.#current = undefined
      if (old !== undefined) await this.#removeNamespace()
      this.#current = gateway
      return { gateway, isNew: true }
    })
  }

  /** Removes the namespace and the file. Returns the settings that they had. */
  close(): Promise<GatewaySettings | undefined> {
    return this.#changes.run(async () => {
      const settings = this.#current?.settings
      this.#current = undefined
      this.#isOpen = false
      await Promise.all([this.#removeNamespace(), systemFiles.remove(this.#path)])
      return settings
    })
  }
}
