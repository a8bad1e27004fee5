// The last step of docker-compose.yml: joins the containers named on the command line, and deploys the demo's stack.
import { execFileSync } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { call, deployShop, formSwarm, projectDirectory } from './swarm.mjs'

const daemons = await Promise.all(
  process.argv.slice(2).map(async (name) => {
    const { address } = await lookup(name, 4)
    return { name, api: `${address}:2375`, cluster: `${address}:2377` }
  }),
)
await formSwarm(daemons)

const [manager] = daemons
// A later `docker compose up` must not undo the user's changes.
if ((await call(manager, '/services')).length === 0) {
  const args = [...deployShop, '--host', `tcp://${manager.api}`]
  execFileSync('skep', args, { cwd: projectDirectory, stdio: 'inherit' })
}
