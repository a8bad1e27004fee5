import {
  findConfig,
  findNetwork,
  findNode,
  findSecret,
  findService,
  findTask,
} from '../../manager/control/lookup.js'
import { hasCode } from '../../model/errors.js'
import type { View } from '../../store/store.js'

/**
 * Whether a request asks the engine for an object of the swarm. `docker inspect NAME` tries one kind after the other, and
 * goes on only after the status 404.
 * @param action a method and a path, without the version and the query.
 */
export function isInspectGuess(view: View, action: string): boolean {
  const [, ref] = /^GET \/(?:containers|images|plugins)\/([^/]+)\/json$/.exec(action) ?? []
  if (ref === undefined) return false
  return [findTask, findService, findNode, findNetwork, findSecret, findConfig].some((find) => {
    try {
      find(view, ref)
      return true
    } catch (error) {
      return !hasCode(error, 'NotFound')
    }
  })
}
