// Preloaded into `skep`. At the end, it prints `cost:` and a `Cost` as JSON to standard error.
import { writeSync } from 'node:fs'
import http, { type ClientRequest } from 'node:http'

export interface Cost {
  requests: number
  /** The requests that had to wait for each other's responses. */
  roundTrips: number
}

const cost: Cost = { requests: 0, roundTrips: 0 }
process.on('exit', () => writeSync(2, `cost: ${JSON.stringify(cost)}\n`))

/** As on a slow line, the responses arrive only after `skep` has sent all that it can without them. */
const delayMs = 100
let unanswered = 0
const held: (() => void)[] = []
const line = setTimeout(() => {
  if (unanswered > 0 || held.length === 0) return
  cost.roundTrips++
  for (const release of held.splice(0)) release()
}, delayMs)

http.request = new Proxy(http.request, {
  apply(request, _, args): ClientRequest {
    const outgoing = Reflect.apply(request, http, args) as ClientRequest
    const emit = outgoing.emit.bind(outgoing)
    cost.requests++
    unanswered++
    outgoing.emit = (name: string, ...rest: unknown[]) => {
      if (name !== 'response' && name !== 'upgrade') return emit(name, ...rest)
      held.push(() => emit(name, ...rest))
      unanswered--
      line.refresh()
      return true
    }
    return outgoing
  },
})
