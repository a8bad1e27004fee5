import type { Routes } from '../../../routes/context.js'
import { sendNothing } from '../../../routes/http/response.js'
import { variableOperations } from '../../../routes/schema/variables.js'
import { serve } from '../../../routes/serve.js'

export const registerVariableChange: Routes = (app) => {
  serve(app, variableOperations.change, async ({ access, params, body }, reply) => {
    const { set = {}, templates = [], remove = [] } = body
    const { control } = await access.manager()
    await control.changeVariables({
      stack: params.id,
      set,
      remove,
      ...(templates.length > 0 && { templates }),
    })
    return sendNothing(reply)
  })
}
