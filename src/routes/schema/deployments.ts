import { Type } from 'typebox'
import { causeKinds, deploymentStates } from '../../model/deployment.js'
import { example, flag, int64, list, text } from '../../model/spec/schema.js'
import { operation } from './operation.js'
import { oneOf, optional, responseStruct } from './response.js'

export const CauseSchema = responseStruct(
  'DeploymentCause',
  {
    kind: oneOf(
      causeKinds,
      '`paused`, `rolled-back`: the update of the service failed. `ended`: a task failed, and is not restarted. ' +
        '`crashing`: its tasks keep failing. `exiting`: it exits with 0, but is not meant to end. ' +
        '`image-denied`: the registry refuses its node. `half-initialized`: its first start failed halfway. ' +
        '`memory`: the kernel killed another service beside it. `site`: requests to its site fail. ' +
        '`changed`, `removed`, `stopped`: somebody did that to the service meanwhile.',
    ),
    serviceName: example('shop_web', text('Name of the service.')),
    text: text('What has happened, for people.'),
  },
  'Why a deployment is not done. While it is running: what it still waits for, although its services are stable.',
)

export const deploymentState = oneOf(
  deploymentStates,
  '`running`: the leader has no verdict yet. `done`: all services work. `failed`: see `cause`. ' +
    '`superseded`: another deployment, or a change of one of its services, came first.',
)

export const deploymentId = example('shop.3', text('ID of the deployment, for `DeploymentInspect`.'))

const PrunedSchema = responseStruct(
  'PrunedObject',
  {
    kind: oneOf(['service', 'network'], 'Kind of object.'),
    name: text('Name of the object.'),
    obstacle: optional(text('Why it has stayed all the same.')),
  },
  'An object that a deployment removes when it is done.',
)

export const DeploymentSchema = responseStruct(
  'Deployment',
  {
    deploymentId,
    stackName: example('shop', text('Name of the stack.')),
    deployment: int64('Its number in the history of the stack.'),
    state: deploymentState,
    cause: optional(CauseSchema),
    isRepaired: flag('It has ended badly, but the stack has worked again since, without another deployment.'),
    rollbackTo: optional(int64('The number of the last deployment that worked before it.')),
    pruned: list(PrunedSchema, 'The objects that `prune` removes last.'),
  },
  "A deployment of a stack, with the leader's verdict.",
)

export const inspectDeployment = operation({
  route: 'GET /skep/v1/deployments/{id}',
  role: 'view',
  tag: 'Stack',
  id: 'DeploymentInspect',
  summary: 'Get the state of a deployment',
  description:
    'Poll it until `state` is not `running`. Deploying an unchanged stack runs its last deployment again.',
  params: Type.Object({ id: Type.String({ description: 'ID of the deployment, from `StackDeploy`.' }) }),
  responses: { 200: { description: 'The deployment.', schema: DeploymentSchema } },
  errors: [400, 404, 500, 503],
})
