// Warns in `skep status` when a user's credential for the swarm's API is about to expire.
import type { User } from '../../model/objects.js'
import { argv, quoteCommand, type Argv } from '../../model/text/shell.js'
import { formatTime } from '../../model/text/time.js'
import type { View } from '../../store/schema.js'
import type { ProblemFacts, Warning } from './problem.js'

/** The warning begins at most this long before the credential expires. */
const longestNoticeMs = 21 * 24 * 3600_000
/** A short-lived credential causes the warning only during this last fraction of its lifetime. */
const noticeFraction = 1 / 4

export function renewalCommand({ id, role, stacks, usesPasskey, previews }: User): Argv {
  if (previews !== undefined)
    return argv('skep ci setup -p', previews.original, {
      '--replace': true,
      ...(previews.withData && { '--with-data': true }),
      '--output': `../${previews.original}-ci.txt`,
    })
  return argv(
    'skep user add',
    id,
    { '--replace': true, '--role': role },
    ...stacks.map((stack) => ({ '--stack': stack })),
    usesPasskey ? { '--link': true } : { '--output': `${id}.dockercontext` },
  )
}

/**
 * Finds the credentials that expire soon. An expired credential needs no warning, because the error for each refused
 * request gives the reason.
 */
export function findExpiryWarnings({ view, unixMs }: ProblemFacts): readonly Warning[] {
  return view.users.unsorted().flatMap((user) => {
    const { id, createdAtMs, expiresAtMs } = user
    const noticeMs = Math.min(longestNoticeMs, (expiresAtMs - createdAtMs) * noticeFraction)
    if (unixMs < expiresAtMs - noticeMs || unixMs >= expiresAtMs) return []
    return {
      text: `the credential of user ${id} expires at ${formatTime(expiresAtMs)}. An administrator renews it with ${quoteCommand(renewalCommand(user))}`,
      // Naming the services makes each deployment print the warning, so that it shows up in the log of a CI job.
      services: deployedBy(view, user).map(({ spec }) => spec.Name),
    }
  })
}

function deployedBy({ services }: View, { role, stacks }: User) {
  if (role === 'admin') return services.unsorted()
  return role === 'deploy' ? stacks.flatMap((stack) => services.by('stack', stack)) : []
}
