import { formatBytes } from '../text/units.js'

/** A line of an engine's response to a pull. */
export interface PullEvent {
  readonly id?: string | undefined
  readonly status?: string | undefined
  readonly progressDetail?:
    | { readonly current?: number | undefined; readonly total?: number | undefined }
    | undefined
}

/**
 * Adds up the downloads of a pull. The total grows, because an engine reports a layer's size only when it starts to
 * download that layer.
 */
export class PullProgress {
  readonly #layers = new Map<string, { readonly current: number; readonly total: number }>()

  note({ id = '', status, progressDetail }: PullEvent): void {
    const { current = 0, total = 0 } = progressDetail ?? {}
    const known = this.#layers.get(id)
    if (status === 'Downloading') this.#layers.set(id, { current, total: Math.max(current, total) })
    else if (known !== undefined) this.#layers.set(id, { ...known, current: known.total })
  }

  /** Such as `12 MiB of 300 MiB`. */
  get text(): string {
    const sum = (key: 'current' | 'total') =>
      [...this.#layers.values()].reduce((all, layer) => all + layer[key], 0)
    return sum('total') === 0 ? 'no bytes yet' : formatProgress(sum('current'), sum('total'))
  }
}

/** Formats the progress of an image's download: `12 MiB of 300 MiB`, or `unpacking` once all bytes have arrived. */
export function formatProgress(doneBytes: number, totalBytes: number): string {
  return doneBytes < totalBytes ? `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}` : 'unpacking'
}
