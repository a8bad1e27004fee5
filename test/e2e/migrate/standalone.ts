import assert from 'node:assert/strict'
import type { Debian } from '../../lib/hosts/debian.js'
import { eventually } from '../../lib/eventually.js'
import { page } from '../../lib/labs/migration-lab.js'

const sleeper = '--stop-signal KILL busybox sleep 1000000'
const policies = ['no', 'always', 'unless-stopped', 'on-failure']

/**
 * Runs a container with each restart policy in the shop's network, and a stopped one beside it. Their names are
 * `PREFIX-POLICY` and `PREFIX-stopped-POLICY`.
 */
export function runStandalone(host: Debian, prefix: string): Promise<string> {
  return host.run(`for policy in ${policies.join(' ')}; do
  docker run -d --name ${prefix}-$policy --restart $policy --network shop_front --network-alias ${prefix}-$policy-alias ${sleeper}
  docker run -d --name ${prefix}-stopped-$policy --restart $policy ${sleeper}
  docker stop ${prefix}-stopped-$policy
done
docker run -d --name ${prefix}-spare --network shop_front ${sleeper}
docker stop ${prefix}-spare`)
}

/** Checks that the containers of `runStandalone` have their states and policies, and reach a service and each other. */
export async function assertStandalone(host: Debian, prefix: string): Promise<void> {
  const names = policies.flatMap((policy) => [`${prefix}-${policy}`, `${prefix}-stopped-${policy}`])
  assert.equal(
    await host.run(
      `docker inspect -f '{{.HostConfig.RestartPolicy.Name}} {{.State.Status}}' ${names.join(' ')}`,
    ),
    policies.map((policy) => `${policy} running\n${policy} exited\n`).join(''),
  )
  await host.run(`docker start ${prefix}-spare`)
  for (const name of [...policies, 'spare']) {
    const script = `ping -c 1 ${prefix}-always-alias && timeout 3 wget -qO- http://web`
    const get = () => host.run(`docker exec ${prefix}-${name} sh -c '${script}'`)
    await eventually(`the page in ${prefix}-${name}`, async () => (await get()).includes(page))
  }
  await host.run(`docker stop ${prefix}-spare`)
}
