import { CommandError, type CommandRunner } from './command-runner.js'
import { findUserTables, findPortSets, parseNftTable } from '../user-rules/nftables-listing.js'
import { unreadableChain, type UserRules } from '../user-rules/rule.js'

/** Reads the user's forward chains in nftables. Returns `unreadableChain` if `nft` fails, as during a reload. */
export async function readNftablesRules(runner: CommandRunner): Promise<UserRules> {
  try {
    return await readTables(runner)
  } catch (error) {
    if (error instanceof CommandError) return [unreadableChain]
    throw error
  }
}

async function readTables(runner: CommandRunner): Promise<UserRules> {
  const tables = findUserTables(await runner.run('nft', ['list', 'chains']))
  const chains = await Promise.all(
    tables.map(async (table) => {
      const names = [table.family, table.name]
      const listing = await runner.run('nft', ['--terse', '--stateless', 'list', 'table', ...names])
      // List only the sets of ports, because a block list of addresses can be huge.
      const sets = new Map<string, string>()
      for (const set of findPortSets(listing))
        sets.set(set, await runner.run('nft', ['--stateless', 'list', 'set', ...names, set]))
      return parseNftTable(table, listing, sets)
    }),
  )
  return chains.flat()
}
