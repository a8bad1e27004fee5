import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import { statusTimeMs } from '../../../manager/orchestrator/spec.js'
import type { Service } from '../../../model/objects.js'
import { getRelease } from '../../../model/services/releases.js'
import { isSite, parseRoutes } from '../../../model/services/sites.js'
import { isLive, findNewestTask, servesAsDesired } from '../../../model/tasks/task-predicates.js'
import { isUpdating } from '../../../model/services/update-state.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import { OutageWatch, pollMs } from './outage.js'
import { mustWork, probe, recordResponses, listUrls, type ProbeResponse } from './probe.js'
import { readTraffic } from './traffic.js'

/** The interval between probes of a route that has never worked. It grows with the age of the site's newest task. */
const newRouteProbes = { firstMs: 1000, maxMs: 600_000, fractionOfAge: 1 / 2 }
/** A node accepts only a few probes at once, so this loop leaves some for deployments. */
const probesAtOnce = 4

/**
 * Control loop that notices when a site keeps failing, and stores that in `Service.outage`. It polls the proxies'
 * request counts, and sends its own requests (probes) while the site fails. It also probes each new route until that
 * has worked once, and records it in `Service.workingUrls`, so that later errors count as a regression.
 */
export function createOutageLoop(getCallee: CalleeOf): LoopFactory {
  return ({ store, newQueue, readEach }) => {
    const { view, clock } = store
    const polls = newQueue()
    const sites = newQueue()
    /** By service ID. */
    const watches = new Map<string, OutageWatch>()
    const isProven = (service: Service) => listUrls(service).every((url) => mustWork(service, url))

    function track(service: Service): void {
      if (!watches.has(service.id)) watches.set(service.id, new OutageWatch())
      if (!isProven(service)) sites.addAfter(service.id, newRouteProbes.firstMs)
      polls.addAfter(wholeCluster, pollMs)
    }

    async function poll(): Promise<void> {
      if (watches.size > 0) polls.addAfter(wholeCluster, pollMs)
      const traffic = await readTraffic(view, getCallee, [...watches.keys()])
      for (const [id, lastMinute] of traffic.sites) {
        const service = view.services.get(id)
        if (service === undefined) continue
        const needsProbe = watches.get(id)?.record(lastMinute, service)
        if (needsProbe) sites.add(id)
      }
    }

    async function examine(id: string, signal: AbortSignal): Promise<void> {
      const service = view.services.get(id)
      if (service === undefined) return
      const watch = watches.get(id)
      const tasks = view.tasks.by('service', id)
      // A service that is no longer a site, or has no live task, has no outage.
      if (watch === undefined || !tasks.some(isLive))
        return store.update((tx) => recordResponses(tx, service, [], undefined))

      const newest = findNewestTask(tasks.filter(servesAsDesired))
      // During an update, probes would distort the request counts by which a canary is judged.
      if (newest === undefined || isUpdating(service)) return watch.restart()

      // Probe the routes of the running release. A waiting update may add routes that no task serves yet.
      const responses: ProbeResponse[] = []
      for (const route of parseRoutes(getRelease(service, newest).spec.Labels))
        responses.push(await probe(view, getCallee, service, route, 1))
      signal.throwIfAborted()
      const outage = watch.judge(service, responses, clock.nowMs())
      await store.update((tx) => recordResponses(tx, service, responses, outage))

      if (isProven(view.services.get(id) ?? service)) return
      const ageMs = clock.nowMs() - statusTimeMs(newest)
      const intervalMs = newRouteProbes.firstMs + ageMs * newRouteProbes.fractionOfAge
      sites.addAfter(id, Math.min(intervalMs, newRouteProbes.maxMs))
    }

    readEach('services', view.services.by('http', 'site'), track)
    return {
      name: 'outages',
      onChange({ table, id, before, after }) {
        if (table === 'services') {
          if (after !== undefined && isSite(after.spec.Labels)) track(after)
          else if (watches.delete(id)) sites.add(id)
        } else if (table === 'tasks' && after !== undefined && watches.has(after.serviceId ?? '')) {
          const service = view.services.get(after.serviceId)
          const wasServing = before !== undefined && servesAsDesired(before)
          if (service !== undefined && servesAsDesired(after) && !wasServing) track(service)
        }
      },
      tick() {
        for (const key of polls.take()) polls.run(key, poll)
        for (const id of sites.take()) {
          if (sites.startedWithin(pollMs) >= probesAtOnce) sites.addAfter(id, newRouteProbes.firstMs)
          else sites.run(id, (signal) => examine(id, signal))
        }
      },
    }
  }
}
