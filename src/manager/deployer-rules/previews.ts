// Says which copies of a stack a user may make. A deployer may make any copy of its stacks. A user for previews runs the
// code of pull requests, so it gets only sealed copies with a preview's name, and nothing of the original.
import { SwarmError } from '../../model/errors.js'
import type { StackCopyTerms, User } from '../../model/objects.js'
import { getPreviewPrefix } from '../../model/stacks/stack-copies.js'

/** Whether the user may make some copies of the stack, and so upload images for them. */
export function makesCopiesOf({ role, stacks, previews }: User, original: string): boolean {
  if (role !== 'deploy') return false
  return previews === undefined ? stacks.includes(original) : previews.original === original
}

/** Whether the user has a copy among its stacks, or would have it. */
export function coversCopy(user: User, name: string, terms: StackCopyTerms): boolean {
  if (user.previews === undefined) return user.stacks.includes(terms.original)
  return findPreviewFault(user, name, terms) === undefined
}

/** @throws {SwarmError} PermissionDenied if a user for previews may not have this copy. */
export function mustBePreview(user: User, name: string, terms: StackCopyTerms): void {
  const fault = findPreviewFault(user, name, terms)
  if (fault !== undefined) throw new SwarmError('PermissionDenied', `${user.id} may make only ${fault}`)
}

function findPreviewFault({ previews }: User, name: string, terms: StackCopyTerms): string | undefined {
  if (previews === undefined) return undefined
  const { original, withData } = previews
  const prefix = getPreviewPrefix(original)
  if (terms.original !== original) return `previews of ${original}: copy that stack`
  if (!name.startsWith(prefix)) return `previews: start the copy's name with ${prefix}`
  if (!terms.isSealed) return 'sealed previews: leave out --unsealed'
  if (withData || terms.isEmpty) return undefined
  return 'empty previews: add --empty, or ask an administrator to set CI up again with --with-data'
}
