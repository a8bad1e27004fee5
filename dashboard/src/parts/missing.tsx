import { usage } from '../api/usage.js'
import type { Loaded } from '../api/use.js'

const shownWarnings = 3

export const UsageWarnings = () => <Missing {...usage.value} />

/** Says why values are missing. */
export function Missing({ data, error }: Loaded<{ readonly warnings: readonly string[] }>) {
  const reasons = data?.warnings ?? (error === undefined ? [] : [error])
  if (reasons.length === 0) return null
  return (
    <p class="quiet">
      Values are missing: {reasons.slice(0, shownWarnings).join('; ')}
      {reasons.length > shownWarnings && `; and ${reasons.length - shownWarnings} more`}
    </p>
  )
}
