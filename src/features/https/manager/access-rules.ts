// Computes who may access a site: its users (`skep.http.auth`) and its allowed addresses (`skep.http.allow`).
// During an update, tasks of several releases (versions of the spec) run side by side, and their rules may differ. The
// proxy then admits only the clients that all of them admit.

import { memoize } from '../../../env/memoize.js'
import { listSpecsInUse } from '../../../manager/releases/in-use.js'
import { userName, readSecretUsers } from '../../../manager/policy/password-secret.js'
import { listCommonSubnets } from '../../../model/networks/ip.js'
import { readValidLabel, type Labels } from '../../../model/labels/index.js'
import { createdClusterMs, getHostname, type Node, type Service, type Task } from '../../../model/objects.js'
import {
  getAuthSecret,
  hashAccessRule,
  listAccessRules,
  type AccessRule,
} from '../../../model/services/sites.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { isDesired, isRunning } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { View } from '../../../store/schema.js'

/** The clients that a password or an allow list admits, and the IDs of the releases' rules that admit all of them. */
interface Admitted<T> {
  readonly clients: T
  readonly ids: readonly string[]
}

/**
 * Lists the sets of labels that define a site's password or allow list, by the rule's ID, newest first. A rule applies
 * as soon as a spec adds it, and until the last task that has it is told to stop.
 */
function listLabelsWithRule(rule: AccessRule, view: View, service: Service): ReadonlyMap<string, Labels> {
  const ofTasks = view.tasks
    .by('service', service.id)
    .filter(isDesired)
    .sort((a, b) => createdClusterMs(b) - createdClusterMs(a))
    .map(({ serviceAnnotations }) => serviceAnnotations.labels)
  const hasRule = (labels: Labels) => listAccessRules(labels).includes(rule)
  let all = [...new Set([service.spec.Labels, ...ofTasks])].filter(hasRule)
  if (all.length === 0)
    all = listSpecsInUse(view, service)
      .map(({ Labels }) => Labels)
      .filter(hasRule)
  return new Map(all.map((labels) => [hashAccessRule(rule, labels), labels]))
}

/**
 * Returns the clients that all of a site's releases admit. An earlier release that shares no client with the newer ones
 * is left out. Its tasks then get no requests, so that the other tasks can still serve.
 * @param narrow filters `clients` down to those that an earlier release admits too.
 */
function findCommon<T>(
  [newestId, newest]: readonly [string, readonly T[]],
  earlier: readonly (readonly [string, Labels])[],
  narrow: (clients: readonly T[], labels: Labels) => readonly T[],
): Admitted<readonly T[]> {
  let clients = newest
  const ids = [newestId]
  for (const [id, labels] of earlier) {
    const common = narrow(clients, labels)
    if (common.length === 0) continue
    clients = common
    ids.push(id)
  }
  return { clients, ids }
}

const readUsers = (view: View, labels: Labels) => readSecretUsers(view, getAuthSecret(labels) ?? '')
const readList = (labels: Labels) => readAllowList(labels ?? {}) ?? []

/**
 * Returns the users that all of a site's releases admit, with their newest passwords. It compares users by name,
 * because each new hash has a new salt. If the newest secret is unusable, `clients` is the reason.
 */
function admittedUsers(view: View, service: Service): Admitted<readonly string[] | string> | undefined {
  const [newest, ...earlier] = listLabelsWithRule('auth', view, service)
  if (newest === undefined) return undefined
  const [id, labels] = newest
  const users = readUsers(view, labels)
  if (typeof users === 'string') return { clients: users, ids: [id] }
  return findCommon([id, users], earlier, (lines, other) => {
    const known = readUsers(view, other)
    // If an earlier release's secret has been removed, its users are unknown, so admit none.
    if (typeof known === 'string') return []
    const names = new Set(known.map(userName))
    return lines.filter((line) => names.has(userName(line)))
  })
}

function admittedAddresses(view: View, service: Service): Admitted<readonly string[]> | undefined {
  const [newest, ...earlier] = listLabelsWithRule('allow', view, service)
  if (newest === undefined) return undefined
  const [id, labels] = newest
  return findCommon([id, readList(labels)], earlier, (list, other) =>
    listCommonSubnets(list, readList(other)),
  )
}

/** Returns a site's users, or the reason why it has none. Undefined if it needs no password. */
export const siteUsers = (view: View, service: Service): readonly string[] | string | undefined =>
  admittedUsers(view, service)?.clients

export const getAllowList = (view: View, service: Service): readonly string[] | undefined =>
  admittedAddresses(view, service)?.clients

/** Returns a site's allow list and users as they will be once the tasks of earlier releases have stopped. */
export function getNewestAccessRules(view: View, service: Service) {
  const [ofAllow] = listLabelsWithRule('allow', view, service).values()
  const [ofAuth] = listLabelsWithRule('auth', view, service).values()
  return {
    allow: ofAllow ? readList(ofAllow) : undefined,
    users: ofAuth ? readUsers(view, ofAuth) : undefined,
  }
}

/**
 * Returns the IDs of the access rules that the proxy enforces for a site. It sends a task requests only if all of the
 * task's rules are among them.
 */
export function listSatisfiedRules(view: View, service: Service): readonly string[] {
  return [...(admittedAddresses(view, service)?.ids ?? []), ...(admittedUsers(view, service)?.ids ?? [])]
}

/** Cached, because a deployment reads the allow lists of all sites once for each of its own sites. */
const readAllowList = memoize((labels: Readonly<Record<string, string>>) =>
  readValidLabel(labels, 'skep.http.allow'),
)

/** Lists the proxies that may still serve, each with the hashes of the access rules that it has loaded. */
export function listServingProxies(view: View): readonly { node: Node; loaded: ReadonlySet<string> }[] {
  const tasks = view.services.by('http', 'proxy').flatMap(({ id }) => view.tasks.by('service', id))
  // The proxies of a removed service are among the stopping tasks.
  return [...tasks, ...view.tasks.by('phase', 'stopping')].flatMap((task) => {
    const node = view.nodes.get(task.nodeId)
    const protections = task.status.proxy?.protections
    return protections && node && mayServe(task, node) ? { node, loaded: new Set(protections) } : []
  })
}

/**
 * Whether a proxy may still serve. A proxy keeps running without skepd, so only its own node can confirm that it has
 * stopped. The task of a node that is down may be marked as orphaned, and still serve.
 */
function mayServe(task: Task, { status: { state, sinceMs = 0, wasAnnounced } }: Node): boolean {
  const isGivenUp =
    task.status.state === TaskState.Orphaned && state === 'down' && task.status.timestampMs >= sinceMs
  return !wasAnnounced && (isRunning(task) || isGivenUp)
}

/** Warns about nodes that are not ready, because their proxies cannot learn an update's new password or allow list. */
export function listAccessRuleWarnings(view: View, { Name = '', Labels }: ServiceSpec): readonly string[] {
  const [current] = view.services.by('name', Name.toLowerCase())
  const isNew = (label: string) => Labels?.[label] !== current?.spec.Labels?.[label]
  if (!listAccessRules(Labels).some((rule) => isNew(`skep.http.${rule}`) || isNew('skep.http'))) return []
  const away = listServingProxies(view).flatMap(({ node }) =>
    node.status.state === 'ready' ? [] : getHostname(node),
  )
  return [...new Set(away)].map(
    (host) =>
      `the proxy on ${host} may serve ${Name} without its new protection until that node is ready again`,
  )
}
