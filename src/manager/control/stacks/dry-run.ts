import type { Tx } from '../../../store/store.js'
import type { ControlContext } from '../context.js'

/** Runs a transaction, and returns its result. A dry run makes all the same checks, and then rolls it back. */
export async function writeOrPreview<T extends object>(
  { store, checkDryRun }: ControlContext,
  isDryRun: boolean,
  write: (tx: Tx) => T,
): Promise<T> {
  let preview: T | undefined
  try {
    const written = await store.update((tx) => {
      const result = write(tx)
      if (!isDryRun) return { result }
      checkDryRun?.()
      preview = result
      throw new Error('dry run')
    })
    return written.result
  } catch (error) {
    if (preview === undefined) throw error
    return preview
  }
}
