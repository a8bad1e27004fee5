import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import {
  findOpenDeployment,
  listDeployedServices,
  type Attempted,
} from '../../../manager/policy/deployments.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { statusTimeMs } from '../../../manager/orchestrator/spec.js'
import type { Service } from '../../../model/objects.js'
import { getRelease } from '../../../model/services/releases.js'
import { formatSiteUrl, isSite, parseRoutes } from '../../../model/services/sites.js'
import { isLive, findNewestTask, servesAsDesired } from '../../../model/tasks/task-predicates.js'
import { isUpdating } from '../../../model/services/update-state.js'
import type { CalleeOf } from '../../../wire/rpc/index.js'
import { OutageWatch, pollMs } from './outage.js'
import { mustWork, probe, recordResponses, listUrls, type ProbeResponse } from './probe.js'
import { listSiteStates } from './problems.js'
import { awaitsResult, findProbeRequest, judgeProbe } from './site-check.js'
import { readTraffic } from './traffic.js'

/** The interval between probes of a route that has never worked. It grows with the age of the site's newest task. */
const newRouteProbes = { firstMs: 1000, maxMs: 600_000, fractionOfAge: 1 / 2 }
/** The interval between probes for a deployment. A failed one may stay for days, so it is probed slowly. */
const deploymentProbesMs = { watching: 500, ended: 5000 }
/** A node accepts only a few probes at once. Sites that a deployment waits for have a share of their own. */
const probesAtOnce = { sites: 4, deployed: 2 }
const busyRetryMs = 20

/**
 * The one control loop that probes sites. It answers the requests of deployments in `Service.probe`. It notices when a
 * site keeps failing, and stores that in `Service.outage`. It polls the proxies'
 * request counts, and sends its own requests (probes) while the site fails. It also probes each new route until that
 * has worked once, and records it in `Service.workingUrls`, so that later errors count as a regression.
 */
export function createOutageLoop(getCallee: CalleeOf): LoopFactory {
  return ({ env, store, newQueue, readEach }) => {
    const { view, clock } = store
    const polls = newQueue()
    const sites = newQueue()
    const deployed = newQueue()
    /** By service ID. */
    const watches = new Map<string, OutageWatch>()
    const isProven = (service: Service) => listUrls(service).every((url) => mustWork(service, url))

    const getProbeIntervalMs = (deployment: Attempted, service: Service) =>
      awaitsResult(view, deployment, service) ? deploymentProbesMs.watching : deploymentProbesMs.ended

    function track(service: Service): void {
      if (!watches.has(service.id)) watches.set(service.id, new OutageWatch())
      if (!isProven(service)) sites.addAfter(service.id, newRouteProbes.firstMs)
      polls.addAfter(wholeCluster, pollMs)
      noteRequest(service)
    }

    /** Returns the deployment that wants probes of the site, if any. */
    function findRequest(
      service: Service,
    ): { readonly deployment: Attempted; readonly requestMs: number } | undefined {
      const deployment = findOpenDeployment(view, getStackName(service))
      const requestMs = deployment && findProbeRequest(view, deployment, service)
      return deployment && requestMs !== undefined ? { deployment, requestMs } : undefined
    }

    /** Answers a new request at once, and lets the probes of an answered one keep their pace. */
    function noteRequest(service: Service): void {
      const request = isSite(service.spec.Labels) ? findRequest(service) : undefined
      if (request === undefined) return
      const { id, probe: last, specVersion } = service
      const isAnswered = last?.requestMs === request.requestMs && last.specVersion === specVersion
      if (isAnswered) deployed.addAfter(id, getProbeIntervalMs(request.deployment, service))
      else deployed.add(id)
    }

    async function answerRequest(id: string, signal: AbortSignal): Promise<void> {
      const service = view.services.get(id)
      const request = service && findRequest(service)
      if (service === undefined || request === undefined) return
      const { deployment, requestMs } = request
      deployed.addAfter(id, getProbeIntervalMs(deployment, service))
      if (isUpdating(service)) return

      // Skip routes without tasks or without a proxy, because the status already reports those.
      const { Labels } = service.spec
      const served = listSiteStates({ view, unixMs: env.nowMs() }, service)
        .filter(({ tasks, failure }) => tasks > 0 && failure?.cause !== 'no-proxy')
        .map(({ url }) => url)
      const responses: ProbeResponse[] = []
      for (const route of parseRoutes(Labels)) {
        if (served.includes(formatSiteUrl(route, Labels)))
          responses.push(await probe(view, getCallee, service, route))
        signal.throwIfAborted()
      }
      await store.update((tx) => {
        const judged = judgeProbe(tx, deployment, service, { requestMs, responses, nowMs: tx.clusterMs })
        recordResponses(tx, service, responses, judged.outage, judged.probe)
      })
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
      // The probes for a deployment decide meanwhile.
      if (findRequest(service) !== undefined) return sites.addAfter(id, pollMs)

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
        } else if (table === 'deployments') {
          const deployment = findOpenDeployment(view, after?.stack)
          if (deployment !== undefined) listDeployedServices(view, deployment).forEach(noteRequest)
        } else if (table === 'tasks' && after !== undefined && watches.has(after.serviceId ?? '')) {
          const service = view.services.get(after.serviceId)
          const wasServing = before !== undefined && servesAsDesired(before)
          if (service !== undefined && servesAsDesired(after) && !wasServing) track(service)
        }
      },
      tick() {
        for (const key of polls.take()) polls.run(key, poll)
        for (const id of deployed.take()) {
          if (deployed.startedWithin(pollMs) >= probesAtOnce.deployed) deployed.addAfter(id, busyRetryMs)
          else deployed.run(id, (signal) => answerRequest(id, signal))
        }
        for (const id of sites.take()) {
          if (sites.startedWithin(pollMs) >= probesAtOnce.sites) sites.addAfter(id, newRouteProbes.firstMs)
          else sites.run(id, (signal) => examine(id, signal))
        }
      },
    }
  }
}
