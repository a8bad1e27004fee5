import { isIP } from 'node:net'
import type { NetworkConsumer } from '../worker/agent/index.js'
import type { NetworkInterface } from '../env/io.js'
import { SwarmError } from '../model/errors.js'
import { dataPathAddress } from './addresses.js'

/**
 * The data path at the address that the user chose for it. An interface is looked up whenever the node describes
 * itself, because its address may change; while it has none, the last one counts.
 * @param desired what the user said: an address, an interface, or nothing.
 */
export function addressedDataPath(
  dataPath: NetworkConsumer,
  desired: string,
  interfaces: () => readonly NetworkInterface[],
): NetworkConsumer {
  let addr = ''
  return {
    get description() {
      const { warnings = [], ...description } = dataPath.description
      const problems: string[] = []
      try {
        // The agent asks after each change of the tables, and the list has an interface for each container.
        addr = dataPathAddress(desired, desired === '' || isIP(desired) !== 0 ? [] : interfaces())
      } catch (error) {
        if (!(error instanceof SwarmError)) throw error
        problems.push(`data path address ${desired}: ${error.message}`)
      }
      const all = [...warnings, ...problems]
      return { ...description, addr, ...(all.length > 0 && { warnings: all }) }
    },
    setTables: (tables) => dataPath.setTables(tables),
  }
}
