import type { Tx } from '../../store/store.js'
import type { ControlContext } from './context.js'
import { computeEffects } from './effects.js'
import type { Preview } from './interface.js'

/**
 * Runs a transaction, and returns its result. A dry run executes the same write with the same checks, adds the
 * predicted effects on running services to the result, and then rolls the transaction back.
 */
export async function writeOrPreview<T extends object>(
  { env, store, checkDryRun }: Pick<ControlContext, 'env' | 'store' | 'checkDryRun'>,
  isDryRun: boolean | undefined,
  write: (tx: Tx) => T,
): Promise<T & Preview> {
  let preview: (T & Preview) | undefined
  try {
    const written = await store.update((tx) => {
      const result = write(tx)
      if (!isDryRun) return { result }
      checkDryRun?.()
      tx.checkSize()
      preview = { ...result, effects: computeEffects(env, tx) }
      // Throwing rolls the transaction back. The `catch` below returns the preview.
      throw new Error('dry run')
    })
    return written.result
  } catch (error) {
    if (preview === undefined) throw error
    return preview
  }
}

/** Like `writeOrPreview`, for a write without a result. */
export function changeOrPreview(
  context: ControlContext,
  isDryRun: boolean | undefined,
  write: (tx: Tx) => void,
): Promise<Preview> {
  return writeOrPreview(context, isDryRun, (tx) => {
    write(tx)
    return {}
  })
}
