import { firstSeed } from '../../sim/seeds.js'
import type { Command } from './actions.js'
import { generateRound } from './round.js'
import { testRound } from './suite.js'

/**
 * Lets a rollback end before the next release. `await_rollback` returns when the rollback starts, so chance
 * would decide whether its task starts too. Move this into `shell.sh` when all long tests must run again anyway.
 */
function finishRollback(command: Command): Command {
  const service = /await_rollback (\S+)$/.exec(command.line)?.[1]
  if (service === undefined) return command
  const rollsBack = `docker service inspect ${service} | grep -q rollback_started`
  return { ...command, line: `${command.line}; for _ in $(seq 20); do ${rollsBack} || break; sleep 1; done` }
}

const round = generateRound('swarm', firstSeed + 1, 10)
testRound({
  ...round,
  steps: round.steps.map(({ event, turns }) => ({
    event,
    turns: turns.map((turn) => ({ ...turn, commands: turn.commands.map(finishRollback) })),
  })),
})
