import { userRoles } from '../../model/access/access.js'
import type { ApiRole, RouteDefinition } from '../schema/operation.js'

/** The weakest role comes first. */
const ranks: readonly ApiRole[] = ['discover', ...userRoles]

/** Stands in for a request that matches no definition, so that access is denied by default. */
export const undefinedRoute: RouteDefinition = { route: 'GET /*', role: 'admin' }

export function mayCall(role: ApiRole, definition: RouteDefinition): boolean {
  return ranks.indexOf(role) >= ranks.indexOf(definition.role)
}
