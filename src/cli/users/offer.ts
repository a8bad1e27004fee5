import { argv, commandLine } from '../../model/shell.js'
import type { CredentialResponse } from '../../routes/schema/access.js'
import { call, type Api } from '../../routes/call.js'
import { agrees } from '../ask.js'

/**
 * Shows what a new deployer lacks to take over a running stack, and grants it if the administrator agrees.
 * @returns what it still lacks.
 */
export async function offerGrants(api: Api, needs: CredentialResponse['needs'][number], yes: boolean) {
  const { stackName: stack, grants, obstacles } = needs
  const show = (title: string, lines: readonly string[]) => console.error([title, ...lines].join('\n  '))
  if (obstacles.length > 0)
    show(
      `! Only an administrator can change these parts of ${stack}. The user can deploy it while they stay as they are:`,
      obstacles,
    )
  if (grants.length === 0) return needs
  show(`To deploy ${stack} as it runs now, the user needs these grants:`, grants)
  if (!yes && !(process.stdin.isTTY && (await agrees('Grant them?')))) {
    show('Nothing was granted. To grant them, run:', [commandLine(argv('skep user grant', stack, ...grants))])
    return needs
  }
  await call(api, 'POST /skep/v1/stacks/{id}/grants', { id: stack, json: { add: grants } })
  console.error('Granted.')
  return { ...needs, grants: [] }
}
