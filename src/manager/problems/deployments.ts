import type { DeploymentCause } from '../../model/stacks/deployment.js'
import type { Deployment, Service } from '../../model/objects.js'
import { isOneOff } from '../../model/services/one-off.js'
import { getTraits } from '../../model/problems/problem-kinds.js'
import { getFallbackRelease, getRelease } from '../../model/services/releases.js'
import { isJob } from '../../model/services/service-mode.js'
import { argv } from '../../model/text/shell.js'
import { getStackName } from '../../model/stacks/stack.js'
import { causeSentence } from '../../model/tasks/task-end.js'
import { hasCompleted, isRunning } from '../../model/tasks/task-predicates.js'
import { isPaused, isRollback } from '../../model/services/update-state.js'
import type { View } from '../../store/schema.js'
import { findChangedFiles } from '../data/changed-files.js'
import { droppedData, returningMounts, stackChange } from '../data/check-change.js'
import { hasNamedRelease } from '../orchestrator/dirty.js'
import { hasReached } from '../orchestrator/status/stage.js'
import { serviceState } from '../orchestrator/index.js'
import { whyUndone } from '../orchestrator/status/service-state.js'
import { deployedServices, openDeployment, rollbackTarget, type Attempted } from '../policy/deployments.js'
import { problemId, type Remedy, type Problem, type ProblemFacts } from './problem.js'
import { listAccessRules } from '../../model/services/sites.js'

const getName = ({ spec }: Service) => spec.Name
const isAbout = (problem: Problem, kind: string, names: readonly string[]) =>
  problem.kind === kind && problem.services.some((name) => names.includes(name))

/** Adds the problem of a deployment that is not done to `found`. It replaces the problems that only follow from it. */
export function withDeployment(
  facts: ProblemFacts,
  deployment: Attempted,
  found: readonly Problem[],
): readonly Problem[] {
  const { id, stack, number, attempt } = deployment
  const { state, cause, startedAtMs } = attempt
  const services = deployedServices(facts.view, deployment).filter(({ isStopped }) => !isStopped)
  if (services.length === 0) return found
  const title = `deployment ${number} of ${stack}`
  if (state === 'running' || cause === undefined) {
    const names = services.map(getName)
    if (found.some((problem) => isAbout(problem, 'service', names))) return found
    const text = `${title} ${cause ? `waits for ${cause.serviceName}: ${cause.text}` : 'monitors its services'}`
    const remedies = [{ text: 'Wait until it is done.' }]
    return [
      ...found,
      { id: problemId('deploying', id, startedAtMs), kind: 'deploying', text, remedies, services: names },
    ]
  }
  const culprit = cause.serviceName
  const held = services
    .filter((service) => getName(service) !== culprit && isOnlyHeld(facts, service))
    .map(getName)
  const ownReturn = judgeReturn(
    facts,
    services.find((service) => getName(service) === culprit),
  )
  // A rollback repairs neither data, nor a service whose previous release has just failed too.
  const isFutile = ownReturn === 'fails' || cause.kind === 'half-initialized'
  const risk = findRollbackRisk(facts.view, deployment)
  const rollback = isFutile ? [] : suggestRollback(facts, deployment, ownReturn === 'works', risk)
  // The check that has failed the deployment may report the same fault by itself.
  const own = found.find((problem) => isAbout(problem, cause.kind, [culprit]))
  if (own !== undefined)
    return found.map((problem) =>
      problem === own ? { ...own, remedies: [...own.remedies, ...rollback] } : problem,
    )

  const ofCulprit = found.find((problem) => isAbout(problem, 'service', [culprit]))
  // Only the leader's check knows whether a site works again.
  const lasts =
    state === 'failed' &&
    (ofCulprit !== undefined || (cause.kind === 'site' && services.map(getName).includes(culprit)))
  if (!lasts && held.length === 0) return found
  const names = [culprit, ...held]
  const fresh = services
    .filter((service) => !names.includes(getName(service)) && runsNewRelease(facts.view, deployment, service))
    .map(getName)
  const retry = suggestRetry(deployment, cause)
  const look = suggestCauseRemedies(ofCulprit)
  let remedies = [...rollback, ...look, retry]
  if (ownReturn === 'works' || cause.kind === 'image-denied') remedies = [retry, ...rollback]
  else if (risk !== undefined) remedies = [retry, ...look, ...rollback]
  if (!attempt.isRollback && hasRecovered(facts, cause))
    remedies = [{ text: `${culprit} has recovered. Repeat the deployment to finish it.` }, ...rollback]
  const problem: Problem = {
    // An acknowledgement must not hide that the culprit has lost more replicas.
    id: problemId('deployment', id, startedAtMs, ofCulprit?.id),
    topic: problemId('deployment', stack),
    kind: 'deployment',
    text: [
      `${title} ${state === 'failed' ? 'has failed' : 'cannot finish'}: ${culpritText(facts, cause, ofCulprit)}`,
      ...(fresh.length === 0 ? [] : [`Already new: ${fresh.sort().join(', ')}`]),
      ...(held.length === 0 ? [] : [`Held back: ${held.sort().join(', ')}`]),
    ].join('. '),
    remedies,
    services: names,
  }
  return [...found.filter((problem) => !isAbout(problem, 'service', names)), problem]
}

/** Whether crashes have paused the culprit's update, and all its replicas are healthy with the new release by now. */
function hasRecovered({ view, nowMs }: ProblemFacts, { kind, serviceName }: DeploymentCause): boolean {
  const [service] = view.services.by('name', serviceName.toLowerCase())
  if (service === undefined || kind !== 'crashed' || !isPaused(service) || isRollback(service)) return false
  return hasReached(view, service, 'watched', nowMs)
}

/** Says what is wrong with the service that has failed a deployment, and names it only once. */
function culpritText(
  { view, nowMs }: ProblemFacts,
  cause: DeploymentCause,
  own: Problem | undefined,
): string {
  const [service] = view.services.by('name', cause.serviceName.toLowerCase())
  if (service === undefined || own === undefined) return causeSentence(cause)
  const { state, reason } = serviceState(view, service, nowMs)
  // This reason begins with the replica's name.
  if (state === 'failing' || state === 'exited') return reason
  // The service may have had another update since the deployment.
  const latest = service.updateStatus?.cause
  if (latest && state === 'rolled-back') return `${causeSentence(latest)}. It was rolled back`
  if (latest && isPaused(service) && !isRollback(service))
    return `${causeSentence(latest)}. Its update is paused`
  return own.text
}

/** A deployment that takes longer may be stuck. */
const usualDeploymentMs = 600_000

/** Whether a problem only says that a deployment is under way. */
export function isProgress({ view, nowMs }: ProblemFacts, { kind, services: [name] }: Problem): boolean {
  if (kind !== 'service') return !getTraits(kind).needsAction
  return view.services.by('name', name?.toLowerCase()).some((service) => {
    const attempt = openDeployment(view, getStackName(service))?.attempt
    if (attempt?.state !== 'running' || nowMs - attempt.startedAtMs >= usualDeploymentMs) return false
    return service.waitsFor !== undefined || serviceState(view, service, nowMs).state === 'updating'
  })
}

/** Says whether a service has returned to its previous release by itself, and whether that release works. */
function judgeReturn(
  { view, nowMs }: ProblemFacts,
  service: Service | undefined,
): 'none' | 'works' | 'fails' {
  if (service?.updateStatus?.previousFails) return 'fails'
  if (service === undefined || whyUndone(view, service) === undefined) return 'none'
  const { state } = serviceState(view, service, nowMs)
  return state === 'paused' || state === 'failing' || state === 'exited' ? 'fails' : 'works'
}

/** Whether a stack has the services of a deployment and no others, each with that deployment's release. */
function matchesDeployment(view: View, deployment: Deployment): boolean {
  const services = view.services.by('stack', deployment.stack).filter(({ spec }) => !isOneOff(spec))
  return (
    services.length === deployment.services.length &&
    services.every((service) => hasNamedRelease(view, deployment, service))
  )
}

/** Says in one sentence what harm a rollback of the stack may do. Skep's own rollbacks avoid the same. */
function findRollbackRisk(view: View, deployment: Attempted): string | undefined {
  const { services: oldSpecs = [] } = rollbackTarget(view, deployment) ?? {}
  for (const service of deployedServices(view, deployment)) {
    const old = oldSpecs.find(({ Name }) => Name === service.spec.Name)
    if (old === undefined) continue
    if (findChangedFiles(view, service, old) !== undefined)
      return 'An old image would start on files that a new one has changed, and may destroy data.'
    const oldRules = listAccessRules(old.Labels)
    if (listAccessRules(service.spec.Labels).some((rule) => !oldRules.includes(rule)))
      return 'A site would lose its password or its allow list.'
  }
  return undefined
}

function suggestRetry({ attempt }: Attempted, { kind }: DeploymentCause): Remedy {
  if (kind === 'image-denied')
    return { text: "If the image is private, run 'docker login', and deploy with --with-registry-auth." }
  if (attempt.isRollback) return { text: 'Correct the cause, and repeat the rollback.' }
  return { text: 'Correct the cause, and repeat the deployment.' }
}

/** Returns the rollback of the stack, unless it would change nothing. */
function suggestRollback(
  { view }: ProblemFacts,
  deployment: Attempted,
  hasCulpritReturned: boolean,
  risk: string | undefined,
): readonly Remedy[] {
  const { stack, attempt } = deployment
  const good = rollbackTarget(view, deployment)
  if (good === undefined || matchesDeployment(view, good)) return []
  const dropped = droppedData({ ...stackChange(view, stack, good.services), prune: true, leaveData: [] })
  // A service that has returned by itself has dropped its new volumes already.
  const left = deployment.services.flatMap((spec) => returningMounts(view, spec))
  const flags = [...new Set([...dropped.map(({ name }) => name), ...left])].map((name) => ({
    '--leave-data': name,
  }))
  // The plain command would repeat a failed rollback.
  const to = attempt.isRollback && String(good.number)
  const rest = flags.length === 0 ? '' : ', and its new volumes stay on their nodes'
  let goal = hasCulpritReturned ? 'Or return the rest of the stack' : 'Roll the stack back'
  if (risk !== undefined) goal = `A rollback is risky. ${risk} If you accept that, return the stack`
  const text = `${goal} to deployment ${good.number}, the last that worked. Its data does not go back${rest}.`
  return [{ text, command: argv('skep rollback', stack, { '--to': to }, ...flags) }]
}

/**
 * Returns the remedies for the failed service, without its own rollback or restart, which would not resume the stack.
 */
function suggestCauseRemedies(ofCulprit: Problem | undefined): readonly Remedy[] {
  const changesIt = ({ command = [] }: Remedy) => ['rollback', 'update'].some((verb) => command[2] === verb)
  return ofCulprit?.remedies.filter((step) => !changesIt(step)) ?? []
}

/** Whether the service's only problem is a paused or waiting update, and not a loss of replicas. */
function isOnlyHeld({ view, nowMs }: ProblemFacts, service: Service): boolean {
  if (service.waitsFor === undefined && !isPaused(service)) return false
  const { running, desired } = serviceState(view, service, nowMs)
  const hasStarted = view.tasks.by('service', service.id).some(({ status }) => status.container !== undefined)
  return running === desired || isJob(service.spec) || !hasStarted
}

/** Whether the service has run a release that the last good deployment did not have. */
export function runsNewRelease(view: View, deployment: Attempted, service: Service): boolean {
  const good = rollbackTarget(view, deployment)
  if (good === undefined || service.waitsFor !== undefined || hasNamedRelease(view, good, service))
    return false
  return view.tasks
    .by('service', service.id)
    .some(
      (task) =>
        getRelease(service, task) !== getFallbackRelease(service) && (isRunning(task) || hasCompleted(task)),
    )
}
