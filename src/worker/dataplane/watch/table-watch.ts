import { NetlinkSocket } from '../netlink/socket.js'
import { decodeNftEvent, nftGroups, notificationBytes, TransactionCounter } from './nft-events.js'

/** Watches one of the host's nftables tables for changes made by other processes. */
export class TableWatch {
  readonly #socket: NetlinkSocket
  readonly #transactions: TransactionCounter
  #isOverrun = false

  /**
   * @param onChange called after each change to the table, including the caller's own.
   * @throws {SystemCallError} if the netlink socket cannot be opened.
   */
  constructor(table: string, onChange: () => void) {
    this.#transactions = new TransactionCounter([table])
    this.#socket = new NetlinkSocket({
      protocol: 'netfilter',
      groups: nftGroups,
      bufferBytes: notificationBytes,
    })
    this.#socket.onReadable(() => {
      this.#read()
      if (this.#isOverrun || this.#transactions.count > 0) onChange()
    })
  }

  /**
   * Whether another process may have changed the watched nftables table since the last call.
   * @param ownTransactions how many nftables transactions the caller itself has committed since then.
   */
  mayHaveForeignChanges(ownTransactions: number): boolean {
    this.#read()
    const result = this.#transactions.take() > ownTransactions || this.#isOverrun
    this.#isOverrun = false
    return result
  }

  close(): void {
    this.#socket.close()
  }

  #read(): void {
    const { messages, isOverrun } = this.#socket.receive()
    for (const message of messages) this.#transactions.add(decodeNftEvent(message))
    this.#isOverrun ||= isOverrun
  }
}
