// The API's objects that `--format json` prints after a deployment, or after a change of replicas.
import { call, type Api } from '../../routes/call.js'
import type { ProgressReport } from '../../routes/schema/progress.js'
import { readTimeoutMs } from '../../deploy/tasks.js'
import { readOutcome } from '../outcome.js'
import type { FollowTarget } from './follow.js'
import type { Report } from './progress.js'

const worstFirst = ['failed', 'running', 'troubled'] as const

/** Brings the response that has begun a deployment up to date, as if the request had waited. */
export function withVerdict(stored: object, { status, cause, endedAt, pruned, services }: Report): object {
  return { ...stored, status, cause, endedAt, pruned, services: services.length > 0 ? services : undefined }
}

/** Joins the reports on several stacks and services, so that the outcome has the same shape for any number of them. */
export function joinProgress(reports: readonly ProgressReport[]): ProgressReport {
  const outcome = worstFirst.find((worst) => reports.some((report) => report.outcome === worst))
  const cause = reports.find((report) => report.cause !== undefined)?.cause
  const services = reports.flatMap((report) => report.services)
  const problems = reports.flatMap((report) => report.problems)
  return {
    outcome: outcome ?? 'converged',
    ...(cause && { cause }),
    services: [...new Map(services.map((service) => [service.serviceId, service])).values()],
    problems: [...new Map(problems.map((problem) => [problem.id, problem])).values()],
    warnings: [...new Set(reports.flatMap((report) => report.warnings))],
  }
}

/** Gives the present state of stacks and services as the outcome of a command that does not wait for them. */
export function readProgress(api: Api, subjects: readonly (FollowTarget | string)[]): Promise<void> {
  const read = (subject: FollowTarget | string) => {
    const { name: id, replicasOf = 'service' } = typeof subject === 'string' ? { name: subject } : subject
    const signal = AbortSignal.timeout(readTimeoutMs)
    return call(api, `GET /skep/v1/${replicasOf}s/{id}`, { id, query: { anyRelease: true }, signal })
  }
  return readOutcome(async () => {
    const reports: ProgressReport[] = []
    for (const subject of subjects) reports.push(await read(subject))
    return joinProgress(reports)
  })
}
