import { SwarmError } from '../../../model/errors.js'
import { taskName } from '../../../model/objects.js'
import { handle, type Handler } from '../../../wire/rpc/index.js'
import type { NewWorkerPart } from '../../../worker/agent/part.js'
import { EngineApi } from '../../../worker/engine/api.js'
import { execInContainer } from '../../../worker/engine/exec.js'
import { promotionCalls } from '../promotion-call.js'

/**
 * Succeeds once PostgreSQL has deleted `standby.signal`, which ends a promotion. Until then, it asks for one as
 * `pg_ctl promote` does. That program refuses to run as root, and SQL would need a login.
 */
const script = `cd "\${PGDATA:?}" && [ -s PG_VERSION ] || exit 1
[ -e standby.signal ] || exit 0
read -r pid <postmaster.pid && : >promote && kill -USR1 "$pid"
exit 1`

export function handlePromotion({ env, engine, tasks }: Parameters<NewWorkerPart>[0]): Handler {
  const api = new EngineApi(engine)
  return handle(promotionCalls.promote, async ({ taskId }, { signal }) => {
    const manager = [...tasks()].find(({ task }) => task.id === taskId)
    if (manager === undefined) throw new SwarmError('NotFound', `this node has no task ${taskId}`)
    const process = { Cmd: ['sh', '-c', script] }
    const exitCode = await execInContainer(env, api, taskName(manager.task), process, { signal })
    return { isPromoted: exitCode === 0 }
  })
}
