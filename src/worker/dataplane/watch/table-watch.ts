import type { Libc } from '../netlink/libc.js'
import { NetlinkSocket } from '../netlink/socket.js'
import { nftEventOf, nftGroups, notificationBytes, TransactionCounter } from './nft-events.js'

/** Notices when another program changes one nftables table of the host. */
export class TableWatch {
  readonly #socket: NetlinkSocket
  readonly #transactions: TransactionCounter
  #isOverrun = false

  /**
   * @param onChange called after each change to the table, including the caller's own.
   * @throws {SystemCallError} if the netlink socket cannot be opened.
   */
  constructor(libc: Libc, table: string, onChange: () => void) {
    this.#transactions = new TransactionCounter([table])
    this.#socket = new NetlinkSocket(libc, {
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
   * Whether another program may have changed the table since the last call.
   * @param ownTransactions the number of transactions that the caller has made in that time.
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
    for (const message of messages) this.#transactions.add(nftEventOf(message))
    this.#isOverrun ||= isOverrun
  }
}
