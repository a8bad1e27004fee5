import { allowLabel, checkAllowLabel } from './allow.js'
import { brakeDelayLabel, checkBrakeLabel } from './brake.js'
import { containerOptionLabels, parseContainerOptions } from './container-options.js'
import { apiLabel } from './discovery.js'
import { cleanAbovePercent, cleanLabel, logLimitBytes, logLimitLabel } from './disk.js'
import { cronLabelNames } from './cron.js'
import { SwarmError } from './errors.js'
import { checkImageSourceLabel, imageSourceLabel } from './local-images.js'
import { networkLabelNames, parseNetworkLabels } from './network-labels.js'
import { parsePlacementLabels, placementLabelNames, swarmLabelNames } from './placement.js'
import { checkProtectStartLabel, protectStartLabel } from './protected-start.js'
import { checkRemoteAccessLabel, remoteAccessLabel } from './remote-access.js'
import { projectPathsLabel } from './service-data.js'
import { shippedFilesLabel, shippedTargets } from './shipped-files.js'
import { parseSimLabels, simLabelNames } from './sim-labels.js'
import { checkSimulatedNodesLabel, simulatedNodesLabel } from './simulated-nodes.js'
import { updateDeadlineLabel, updateDeadlineMs } from './update-deadline.js'

/** `skep.*` labels set options that Swarm's spec lacks. We reject unknown ones, so that typos are noticed. */
const prefix = 'skep.'
const simPrefix = 'skep.sim.'

/** The service labels that Skep recognizes. */
export const serviceLabelNames: readonly string[] = [
  ...placementLabelNames,
  ...containerOptionLabels,
  apiLabel,
  ...networkLabelNames,
  imageSourceLabel,
  projectPathsLabel,
  updateDeadlineLabel,
  protectStartLabel,
  ...cronLabelNames,
]

/** The container labels that Skep recognizes. */
export const containerLabelNames: readonly string[] = [shippedFilesLabel, ...simLabelNames]

/**
 * Checks the labels of a service and those of its containers.
 * @throws {SwarmError} InvalidArgument for an unknown or malformed `skep.*` label.
 */
export function checkSkepLabels(
  serviceLabels: Readonly<Record<string, string>>,
  containerLabels: Readonly<Record<string, string>>,
): void {
  checkNames('service', serviceLabels, serviceLabelNames)
  checkNames('container', containerLabels, containerLabelNames)
  parsePlacementLabels(serviceLabels)
  parseContainerOptions(serviceLabels)
  parseNetworkLabels(serviceLabels)
  checkImageSourceLabel(serviceLabels)
  updateDeadlineMs(serviceLabels)
  checkProtectStartLabel(serviceLabels)
  shippedTargets(containerLabels)
  parseSimLabels(
    Object.fromEntries(Object.entries(containerLabels).filter(([name]) => name.startsWith(simPrefix))),
  )
}

/** The swarm-level labels that Skep recognizes. */
export const swarmSettingLabels: readonly string[] = [
  allowLabel,
  brakeDelayLabel,
  cleanLabel,
  logLimitLabel,
  remoteAccessLabel,
  ...swarmLabelNames,
  simulatedNodesLabel,
]

/** Validates the swarm's `skep.*` labels. @throws {SwarmError} InvalidArgument if one is unknown or malformed. */
export function checkSwarmLabels(labels: Readonly<Record<string, string>>): void {
  for (const name of ownNames(labels)) {
    if (swarmSettingLabels.includes(name)) continue
    throw new SwarmError(
      'InvalidArgument',
      `unknown label ${name}; known labels of the swarm: ${swarmSettingLabels.join(', ')}`,
    )
  }
  parsePlacementLabels(labels)
  checkAllowLabel(labels)
  checkBrakeLabel(labels)
  cleanAbovePercent(labels)
  logLimitBytes(labels)
  checkRemoteAccessLabel(labels)
  checkSimulatedNodesLabel(labels)
}

/** Returns the sorted names of all `skep.*` labels. */
function ownNames(labels: Readonly<Record<string, string>>): readonly string[] {
  return Object.keys(labels)
    .filter((name) => name.startsWith(prefix))
    .sort()
}

function checkNames(
  kind: 'service' | 'container',
  labels: Readonly<Record<string, string>>,
  known: readonly string[],
): void {
  for (const name of ownNames(labels)) {
    if (known.includes(name)) continue
    const others = kind === 'service' ? containerLabelNames : serviceLabelNames
    const hint = others.includes(name)
      ? `${name} is a label of ${kind === 'service' ? 'containers' : 'services'}`
      : `unknown label ${name}`
    throw new SwarmError('InvalidArgument', `${hint}; ${knownLabels()}`)
  }
}

function knownLabels(): string {
  const list = (names: readonly string[]) => (names.length === 0 ? 'none' : names.join(', '))
  return `known labels of services: ${list(serviceLabelNames)}; of containers: ${list(containerLabelNames)}`
}
