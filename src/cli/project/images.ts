// `skep pull` and `skep build`. Both work on the manager's engine, and change no service.
import { existsSync } from 'node:fs'
import { Command } from 'commander'
import type { DaemonClient } from '../../client/daemon-client.js'
import type { ComposeModel } from '../../compose/keys/types.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { pulledTag } from '../../deploy/pin-images.js'
import { selectBuilds, builtImageName, splitBuilds } from '../compose/builds/builds.js'
import { readProject } from '../compose/project.js'
import { selectServices } from '../compose/select.js'
import { Builder } from '../deploy/builder.js'
import { getBuildEngine } from '../deploy/deploy.js'
import { withNodePlatform } from '../deploy/node-platform.js'
import { buildOnOption, choiceOption, hostOption, outcomeOption, collectRepeated } from '../flags.js'
import { setFailure, setOutcome } from '../outcome.js'
import { connect } from '../target.js'

export const pullCommand = new Command('pull')
  .summary('Pull the newest images, for the next deployment')
  .description(
    `Pulls the images of a Compose project on the manager, and changes no service. The next deployment gives them to the
services, even to those with data.`,
  )
  .argument('[SERVICE...]')
  .option('--include-deps', 'Also pull for the services that the named ones depend on', false)
  .option('--ignore-buildable', 'Skip the services that have a build', false)
  .option('--ignore-pull-failures', 'Exit with 0 even if a pull fails', false)
  .addOption(choiceOption('--policy <always|missing>', 'With missing, skip the images that the manager has'))
  .addOption(hostOption())
  .addOption(outcomeOption('the image of each service'))
  .action(async (named, { includeDeps, ignoreBuildable, ignorePullFailures, policy }) => {
    const { model } = await readProject(connect(), named)
    const keys = selectServices(model, named, includeDeps)
    const { images, isDeployer } = await getBuildEngine(connect())
    if (isDeployer)
      throw new Error("only an administrator can pull on the manager: run 'skep up --pull always'")
    const failures = new Map<string, string | undefined>()
    const pulled: { serviceName: string; image: string; error: string | undefined }[] = []
    for (const key of keys) {
      const { image, build, pull_policy: own = '' } = model.services[key] ?? {}
      if (!image || ['never', 'build'].includes(own) || (build !== undefined && ignoreBuildable)) continue
      if (policy === 'missing' && (await images.find(image)) !== undefined) continue
      if (!failures.has(image)) failures.set(image, await images.pull(image))
      const failure = failures.get(image)
      const serviceName = toServiceName(model.name, key)
      pulled.push({ serviceName, image, error: failure })
      if (failure === undefined) await images.setTag(pulledTag(serviceName), image)
      else if (build === undefined && !ignorePullFailures) process.exitCode = 1
      console.error(
        failure === undefined ? `${key}: pulled ${image}` : `! ${key}: cannot pull ${image}: ${failure}`,
      )
    }
    setOutcome({ images: pulled })
    if (process.exitCode === 1) setFailure(new Error('some images cannot be pulled'))
  })

export const buildCommand = new Command('build')
  .summary('Build the images of a Compose project')
  .description(`Builds on the manager, and changes no service. 'skep up' then deploys these images.`)
  .argument('[SERVICE...]')
  .option('--with-dependencies', 'Also build for the services that the named ones depend on', false)
  .option('--build-arg <NAME=VALUE>', 'Set a variable of the build', collectRepeated)
  .option('--no-cache', 'Repeat every step')
  .option('--pull', 'Get the newest base images', false)
  .option('--ssh <KEY>', 'Let the build use an SSH agent or key, such as default', collectRepeated)
  .option('-q, --quiet', 'Print no progress', false)
  .addOption(buildOnOption())
  .addOption(hostOption())
  .addOption(outcomeOption('the image of each service'))
  .action(async (named, { withDependencies, buildArg = [], cache, pull, ssh = [], quiet, ...target }) => {
    const { builds, project } = splitBuilds(await readProject(connect(), named), existsSync)
    const flags = [
      ...buildArg.map((pair) => `--build-arg=${pair}`),
      ...ssh.map((key) => `--ssh=${key}`),
      ...Object.entries({ 'no-cache': !cache, pull, quiet }).flatMap(([name, isOn]) =>
        isOn ? `--${name}` : [],
      ),
    ]
    const keys = selectServices(project.model, named, withDependencies)
    // Insert the user's flags just before the build context, which is the last argument. They then override the flags
    // from the Compose file.
    const wanted = selectBuilds(builds, project.model, keys).map(({ call, ...build }) => ({
      ...build,
      call: { ...call, args: call.args.toSpliced(-1, 0, ...flags) },
    }))
    if (wanted.length === 0) {
      setOutcome({ images: [] })
      return console.error('! no service has a build')
    }
    const api = connect()
    const { images, environment, isDeployer } = await getBuildEngine(api, target.buildOn)
    const aimed = isDeployer ? await withNodePlatform(api, wanted) : wanted
    await new Builder(aimed, images, project.positions, environment).build()
    const toName = (key: string) => toServiceName(project.model.name, key)
    setOutcome({ images: wanted.map(({ service, image }) => ({ serviceName: toName(service), image })) })
  })

/**
 * Removes the tags of a project's images from the manager, as `down --rmi` asks. The next `skep up` then builds again.
 * @param which `local` means only the images that have no `image` in the file.
 */
export async function removeImages(
  api: DaemonClient,
  model: ComposeModel,
  named: readonly string[],
  which: 'local' | 'all',
): Promise<void> {
  const { images, isDeployer } = await getBuildEngine(api)
  for (const key of selectServices(model, named, false)) {
    const { image } = model.services[key] ?? {}
    if (image && (which === 'local' || isDeployer)) continue
    const tags = image ? [image, pulledTag(toServiceName(model.name, key))] : [builtImageName(model, key)]
    for (const tag of tags) await images.setTag(tag, undefined)
  }
}
