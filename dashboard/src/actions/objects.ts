import { argv } from '../../../src/model/text/shell.js'
import { call } from '../api/http.js'
import type { Action } from '../parts/dialog.js'

/** Removes a secret, config, network or volume. */
export function removeObject(
  kind: 'secret' | 'config' | 'network' | 'volume',
  { id, name }: { readonly id: string; readonly name: string },
  users: readonly string[],
  whenDone: () => void = () => undefined,
): Action {
  return {
    title: `Remove ${kind} ${name}`,
    verb: 'Remove',
    isDangerous: true,
    preview: () =>
      users.length === 0
        ? { notes: ['No service uses it.'] }
        : { refusal: `It is in use by ${users.join(', ')}.` },
    command: () => argv(`docker ${kind} rm`, name),
    run: async () => {
      await call(`DELETE /${kind}s/{id}`, { id })
      whenDone()
    },
    done: `${name} is removed.`,
  }
}
