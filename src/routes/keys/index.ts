import type { FastifyInstance } from 'fastify'
import { parseUnlockKey } from '../../ca/index.js'
import { wrongState } from '../../model/errors.js'
import type { RouteContext } from '../context.js'
import { sendJson, sendNothing } from '../http/response.js'
import { keyOperations as operations } from '../schema/keys.js'
import { serve } from '../serve.js'

/** Loaded on first use, because only managers need this code. */
const loadRotation = () => import('./rotation.js')

/** The routes behind `skep keys`. */
export function registerKeyRoutes(app: FastifyInstance, context: RouteContext): void {
  serve(app, operations.list, async ({ access }, reply) => {
    const manager = await access.manager()
    const { keyList } = await loadRotation()
    return sendJson(reply, keyList(manager, context.env.nowMs()))
  })

  serve(app, operations.rotate, async ({ access, body: { step, backupKey } }, reply) => {
    if (backupKey !== undefined) parseUnlockKey(backupKey)
    if (access.caller.fingerprint !== undefined)
      throw wrongState(
        'a rotation ends your own credential halfway: run it on a manager, or connect to one as ssh://MANAGER',
      )
    const manager = await access.manager()
    const { prepareStep } = await loadRotation()
    await prepareStep(context, manager, { step, backupKey })
    const { control } = await access.manager()
    await control.rotateKeys({ step, ...(backupKey !== undefined && { backupKey }) })
    return sendNothing(reply)
  })
}
