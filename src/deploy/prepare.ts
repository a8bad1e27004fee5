import type { Stack } from '../compose/stack/stack.js'
import { hideInError, hideValues, isUnmistakable } from '../model/text/hide-values.js'
import { readContext, type Preparation } from './context.js'
import { buildStack, applyEdit, createFirstDraft, type DeployStep, type StackDraft } from './draft.js'
import * as images from './image-steps.js'
import { addPreStartJobs } from './pre-start.js'
import { protectSecrets } from './private-secrets.js'
import * as stack from './stack-steps.js'

/** The steps that prepare a stack. None changes a service. DESIGN.md gives the reasons for their order. */
const steps: readonly DeployStep[] = [
  stack.checkExternalObjects,
  stack.checkVolumes,
  stack.keepOnOneHost,
  stack.placeFiles,
  stack.selectServices,
  stack.checkClusterVersion,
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
  addPreStartJobs,
  protectSecrets,
  stack.checkClusterVersion,
  images.storeBuilds,
]

interface PreparedStack {
  readonly stack: Omit<Stack, 'unused'>
  readonly draft: StackDraft
}

/**
 * Turns a project into the specs to deploy, with all defaults and checks. It changes no object of the swarm.
 * @throws {ComposeError | SwarmError} if the project cannot be deployed.
 */
export async function prepareStack(preparation: Preparation): Promise<PreparedStack> {
  try {
    return await runSteps(preparation)
  } catch (error) {
    throw hideInError(error, preparation.project.variables.storedTexts)
  }
}

async function runSteps(preparation: Preparation): Promise<PreparedStack> {
  const values = preparation.project.variables.storedTexts.filter(isUnmistakable)
  const hide = (text: string) => hideValues(text, values)
  const context = await readContext({ ...preparation, warn: (text) => preparation.warn(hide(text)) })
  let draft = createFirstDraft(context)
  for (const step of steps) draft = applyEdit(draft, (await step(draft, context)) ?? {})
  const notes = draft.notes.map((note) => ({ ...note, text: hide(note.text) }))
  return { stack: buildStack(draft, context), draft: { ...draft, notes, warnings: draft.warnings.map(hide) } }
}
