import type { DaemonClient } from '../../client/daemon-client.js'
import { parseDurationMs } from '../../model/duration.js'
import type { Project } from '../../compose/project.js'
import { applyStack, specCalls } from './apply.js'
import { readContext, type DeployOptions } from './context.js'
import { draftedStack, edited, firstDraft, type DeployStep } from './draft.js'
import * as images from './image-steps.js'
import * as stack from './stack-steps.js'
import { awaitDaemon } from './timeout.js'
import { gitMessage } from './git-message.js'

/** The steps that prepare a stack. None changes a service. DESIGN.md gives the reasons for their order. */
const steps: readonly DeployStep[] = [
  stack.checkExternalObjects,
  stack.checkPruning,
  stack.checkVolumes,
  stack.keepOnOneHost,
  stack.placeFiles,
  stack.warnOfOtherProxies,
  images.validateBeforeBuilds,
  images.pullOrPlanBuilds,
  images.findAnonymousVolumes,
  images.pinDigests,
  images.build,
  images.checkPlatforms,
  images.uploadBuilds,
  images.keepImageVolumes,
  stack.tieByData,
  images.storeBuilds,
]

/**
 * Prepares a project, shows the plan, applies it, and waits for the result.
 * @returns the exit code.
 * @throws {ComposeError | DaemonError} only if the stack has not changed.
 */
export async function deploy(api: DaemonClient, project: Project, options: DeployOptions): Promise<number> {
  await awaitDaemon(api, parseDurationMs(options.timeout))
  const context = await readContext(api, project, options)
  let isDeployed = false
  try {
    let draft = firstDraft(context)
    for (const step of steps) draft = edited(draft, (await step(draft, context)) ?? {})
    const { name } = project.model
    const all = { ...options, ...draft }
    const calls = specCalls(api, name, draftedStack(draft, context), all, await gitMessage(project.directory))
    const code = await applyStack(api, name, calls, all)
    isDeployed = !options.dryRun
    return code
  } finally {
    // Image cleanup takes a tagged image for the user's own. So a build that was not deployed must lose its tag.
    if (!isDeployed) await context.builder.restoreTags()
  }
}
