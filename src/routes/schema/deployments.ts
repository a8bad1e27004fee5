import { Type } from 'typebox'
import { causeKinds, deploymentStatuses, outcomes } from '../../model/stacks/deployment.js'
import { example, flag, int64, list, text } from '../../model/spec/schema.js'
import { oneOf, openEnum, optional, responseStruct, time } from './response.js'

export const CauseSchema = responseStruct(
  'DeploymentCause',
  {
    kind: openEnum(
      causeKinds,
      '`crashed`: its process failed. `job-failed`: the same for a job, such as a migration. ' +
        '`exiting`: it exits with 0, but is not meant to end. `start-failed`: its container could not start. ' +
        '`image-missing`: its node could not get the image. `image-denied`: the registry wants another login. ' +
        '`unhealthy`: it fails its health check. `out-of-memory`: the kernel killed it. ' +
        '`stalled`: it cannot go on, although no task has failed. `canary`: its first new task fails more requests. ' +
        '`half-initialized`: its first start failed halfway. ' +
        '`memory`: the kernel killed another service beside it. `site`: requests to its site fail. ' +
        '`changed`, `removed`, `stopped`: somebody did that to the service meanwhile.',
    ),
    serviceName: example('shop_web', text('Name of the service.')),
    text: example('exited with code 1 on node-1', text('What has happened to the service, for people.')),
    taskId: optional(text('ID of the task that shows the fault.')),
    nodeId: optional(text("ID of the task's node.")),
    hostname: optional(text('Host name of that node.')),
    exitCode: optional(int64("The exit code of the task's process, if it has run and ended.")),
    lastLines: optional(list(text('A line, without control characters.'), "The end of the task's log.")),
    logError: optional(text('Why that log could not be read.')),
  },
  'Why a deployment is not done. While it is running: what it still waits for, although its services are stable.',
)

export const deploymentId = example(
  'shop.3.k3v9q1xw7m2c',
  text('ID of the deployment. It is opaque, and never names another one.'),
)

export const deploymentNumber = int64(
  'Position in the history of the stack, for people. Deploying an unchanged stack repeats it. Requests take `deploymentId`.',
)

export const verdictFields = {
  deploymentId,
  number: deploymentNumber,
  status: oneOf(
    deploymentStatuses,
    '`running`: the leader has no verdict yet. The others are final. `converged`: all services worked. ' +
      '`failed`: see `cause`. `superseded`: another deployment, or a change of one of its services, came first. ' +
      '`untracked`: the services were changed one by one, as by `docker stack deploy`, so there is no verdict.',
  ),
  cause: optional(CauseSchema),
  startedAt: time('When the stack was stored.'),
  endedAt: optional(time('When the leader gave its verdict.')),
}

export const outcome = oneOf(
  outcomes,
  '`running`: it is too early to tell. `converged`: the services do what was asked. ' +
    '`troubled`: they do, but a problem needs a person. `failed`: they do not; see `cause`.',
)

export const planBasis = text(
  'Identifies the state that this plan is based on. Pass it to the write as `basis`.',
)
export const basisArgument = text(
  'The `basis` from the plan of this request. If the stack has changed since, the request gets 409 and changes nothing.',
)

export const defaultTimeoutSeconds = 600
export const timeoutSeconds = Type.Integer({
  minimum: 0,
  maximum: 86_400,
  default: defaultTimeoutSeconds,
  description: 'The longest wait. The swarm goes on with its work afterwards.',
})
export const waitArguments = {
  wait: flag(
    'Responds when the `status` of a deployment, or else `outcome`, is no longer `running`, or the time is up. The HTTP status is 200 even for a failure. Meanwhile, spaces keep the connection open.',
  ),
  timeoutSeconds,
}
