import { v, type Context, type Step } from '../script.js'

/** A step that reads the matching past events. It must run early, because dockerd keeps only the last 256 events. */
export function eventsSoFar(name: string, filters: Record<string, readonly string[]>): Step {
  return {
    name,
    call: async (c: Context) => {
      // Use the daemon's clock, rounded up to seconds, so that `until` is not earlier than the last event.
      const { SystemTime } = (await c.get('/info')) as { SystemTime: string }
      const until = Math.ceil(Date.parse(SystemTime) / 1000)
      const query = `since=1&until=${until}&filters=${encodeURIComponent(JSON.stringify(filters))}`
      return { method: 'GET', path: `${v}/events?${query}` }
    },
  }
}
