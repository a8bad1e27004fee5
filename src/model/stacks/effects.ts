// Describes how a change affects running services. The dashboard bundles this file, so it must not import Node's modules.
import { formatCount } from '../text/units.js'

export const downtimes = ['none', 'switchover', 'if-memory-is-short', 'temporary', 'lasting'] as const

/** The effect of a change on one existing service. `routes/schema/history.ts` describes the fields. */
export interface ServiceEffect {
  readonly serviceName: string
  readonly started: number
  readonly restarted: number
  readonly stopped: number
  readonly runsAgain: boolean
  readonly downtime: (typeof downtimes)[number]
  readonly interruptedAddresses: readonly string[]
  readonly closedAddresses: readonly string[]
  readonly dependents: readonly string[]
  readonly keptData: readonly string[]
  readonly leftData: readonly string[]
  readonly lostData: readonly string[]
  readonly sharedData: readonly string[]
}

/** Whether the effect deserves a warning, because something becomes unreachable, or files are at risk. */
export function isDisruptive(effect: ServiceEffect): boolean {
  return isDown(effect.downtime) || isLasting(effect)
}

/** Whether an address stays closed after the change, or files are at risk. */
export function isLasting({ closedAddresses, leftData, lostData, sharedData }: ServiceEffect): boolean {
  return [closedAddresses, leftData, lostData, sharedData].flat().length > 0
}

export const isDown = (downtime: ServiceEffect['downtime']): boolean =>
  downtime === 'temporary' || downtime === 'lasting'

/** Describes an effect in sentences. The first one names the service. */
export function listEffectSentences(effect: ServiceEffect): readonly string[] {
  const about = (items: readonly string[], sentence: (list: string) => string) =>
    items.length === 0 ? [] : sentence(items.join(', '))
  const { serviceName, dependents, downtime, interruptedAddresses: addresses } = effect
  // The proxy holds a site's requests until its new task serves.
  const held = addresses.filter((address) => downtime === 'temporary' && address.includes('://'))
  return [
    `${serviceName} ${actionText(effect)}.`,
    about(held, (list) => `Visitors of ${list} wait for it.`),
    about(
      addresses.filter((address) => !held.includes(address)),
      (list) => `Unreachable meanwhile: ${list}.`,
    ),
    about(effect.closedAddresses, (list) => `No longer reachable: ${list}.`),
    about(dependents, (list) => `${list} ${dependents.length === 1 ? 'depends' : 'depend'} on it.`),
    about(effect.keptData, (list) => `Its data in ${list} stays.`),
    about(effect.leftData, (list) => `It no longer uses its data in ${list}. The files are not deleted.`),
    about(
      effect.lostData,
      (list) => `It loses its files in ${list}, because no later task gets its anonymous volume.`,
    ),
    about(
      effect.sharedData,
      (list) => `Its replicas will share the files in ${list}. Two servers of a database would damage them.`,
    ),
  ].flat()
}

function actionText({ started, restarted, stopped, runsAgain, downtime }: ServiceEffect): string {
  if (runsAgain) return 'runs again'
  if (downtime === 'lasting') return 'stops'
  const steps = Object.entries({ starts: started, stops: stopped, restarts: restarted })
    .flatMap(([verb, count]) => (count === 0 ? [] : `${verb} ${formatCount(count, 'replica')}`))
    .join(' and ')
  if (downtime === 'temporary') return `${steps}, and is down meanwhile`
  if (downtime === 'if-memory-is-short') return `${steps} without downtime, unless memory is short`
  if (downtime === 'switchover') return `${steps}. Its other replica takes over, so clients must reconnect`
  if (restarted > 0) return `${steps} without downtime`
  return steps || 'starts and stops no replica'
}
