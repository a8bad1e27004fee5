import type { FastifyInstance } from 'fastify'
import { parseUnlockKey } from '../../ca/index.js'
import { badRequest, wrongState } from '../../model/errors.js'
import { rotationSteps } from '../../model/key-rotation.js'
import type { Spec } from '../../model/spec/index.js'
import type { RouteContext } from '../context.js'
import { sendJson, sendNothing } from '../http/response.js'
import { keyOperations as operations, type RotationRequestSchema } from '../schema/keys.js'

const path = '/skep/v1/keys'
/** Only managers need this code. */
const loadRotation = () => import('./rotation.js')

/** The routes behind `skep keys`. */
export function keyRoutes(app: FastifyInstance, context: RouteContext): void {
  app.get(path, { schema: operations.list }, async ({ access }, reply) => {
    const manager = await access.manager()
    const { keyList } = await loadRotation()
    return sendJson(reply, keyList(manager, context.env.nowMs()))
  })

  app.post<{ Body: Spec<typeof RotationRequestSchema> }>(
    `${path}/rotate`,
    { schema: operations.rotate },
    async ({ access, body: { backupKey, ...body } }, reply) => {
      const step = rotationSteps.find((known) => known === body.step)
      if (step === undefined)
        throw badRequest(`invalid step "${body.step ?? ''}": want ${rotationSteps.join(', ')}`)
      if (backupKey !== undefined) parseUnlockKey(backupKey)
      if (access.caller.fingerprint !== undefined)
        throw wrongState(
          'a rotation ends your own credential halfway: run it on a manager, or with --host ssh://MANAGER',
        )
      const manager = await access.manager()
      const { prepareStep } = await loadRotation()
      await prepareStep(context, manager, { step, backupKey })
      const { control } = await access.manager()
      await control.rotateKeys({ step, ...(backupKey !== undefined && { backupKey }) })
      return sendNothing(reply, 204)
    },
  )
}
