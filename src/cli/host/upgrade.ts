import type { DaemonClient } from '../../client/daemon-client.js'
import { systemSkepdSocket } from '../../model/services/docker-socket.js'
import { call } from '../../routes/call.js'
import { examineNodeHost, type HostInventory } from './facts.js'
import { planImages, updateImages, type UpgradeOptions } from './images.js'
import { installSkep } from './install.js'
import { findNewest, packageRemedy, type PackageFile } from './packages.js'
import { approve, getPrinter } from './plan.js'
import { rollOut } from './rolling.js'
import { sshHost } from './ssh-host.js'
import { awaitSwarm, examineSwarm } from './swarm.js'
import { explainWhyNotUpgraded, listOutdatedNodes, planUpgrade } from './upgrade-plan.js'

const imagesCommand = 'skep host upgrade --images'

/**
 * Upgrades the nodes to the newest of the packages, one at a time, and then the images that Skep runs.
 * @throws {Error} at the first problem. A second run continues with the nodes that are left.
 */
export async function upgradeHosts(
  manager: DaemonClient,
  packages: readonly PackageFile[],
  options: UpgradeOptions,
): Promise<void> {
  const release = findNewest(packages)?.release
  if (release === undefined) throw new Error(`there is no package. ${packageRemedy}`)
  const hosts = new Map<string, HostInventory | string>()
  for (const node of listOutdatedNodes(await examineSwarm(manager), release)) {
    const host = await examineNodeHost(node)
    hosts.set(node.id, host)
    // An interrupted run has installed the package, so wait for the node to reconnect.
    if (typeof host === 'object' && host.release === release && host.nodeId === node.id)
      await awaitSwarm(manager, (now) => explainWhyNotUpgraded(node.id, release, now))
  }
  const swarm = await examineSwarm(manager)
  const plan = planUpgrade(swarm, hosts, packages, release)
  const lastManager = plan.steps.findLast(({ isManager }) => isManager)
  // The new version may want newer images than this process knows. So if a manager is upgraded, run its new `skep` to
  // update the images.
  const images = lastManager === undefined ? await planImages(manager, options) : undefined
  const imageSteps = lastManager
    ? [{ destination: lastManager.destination, text: `run \`${imagesCommand}\`` }]
    : []
  const steps = [...plan.steps, ...(images?.steps ?? imageSteps)]
  const notes = [...plan.notes, ...(images?.notes ?? [])]
  if (!(await approve({ ...plan, steps, notes }, options))) return

  const print = getPrinter(options)
  const { UnlockKey } = await call(manager, 'GET /swarm/unlockkey')
  await rollOut('upgrade', plan.steps, options, async (step, host) => {
    await installSkep(host, step.file, { unlockKey: step.isManager ? UnlockKey : '' })
    await awaitSwarm(manager, (now) => explainWhyNotUpgraded(step.nodeId, release, now))
  })
  const hasWitness = swarm.nodes.some(({ role }) => role === 'witness')
  print(`Skep ${release} runs on all nodes${hasWitness ? ' except the witness' : ''}.`)

  if (images !== undefined) await updateImages(images, options)
  for (const { destination, text } of imageSteps) {
    const host = sshHost(destination)
    print(`${destination}: ${text}`)
    const output = await host.attempt(() =>
      host.run(`${imagesCommand} --yes --host unix://${systemSkepdSocket}`),
    )
    print(output.trim())
  }
}

/** Updates only the images that Skep runs. @throws {Error} if one is not updated. */
export async function upgradeImages(manager: DaemonClient, options: UpgradeOptions): Promise<void> {
  const plan = await planImages(manager, options)
  if (await approve(plan, options)) await updateImages(plan, options)
}
