import { textColumn, type RestingDatabase, type SqlOp } from '../../env/db/index.js'
import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathNode,
  DataPathService,
  NetworkTables,
} from '../../model/data-path.js'

/** Persists the agent's overlay network state (nodes, networks, endpoints and services) across restarts. */
export interface TableStorage {
  loadTables(): Promise<NetworkTables | undefined>
  putTables(tables: NetworkTables): Promise<void>
}

/**
 * Each overlay network has one row. An extra row with an empty `id` holds the data that all networks share: this node's
 * ID, the data path's UDP port and the list of nodes.
 */
export const tableSchema = `CREATE TABLE IF NOT EXISTS networks (
    id TEXT PRIMARY KEY, data TEXT NOT NULL
  ) WITHOUT ROWID`

interface HeadRow {
  readonly nodeId: string
  readonly port: number
  readonly nodes: readonly DataPathNode[]
}

interface NetworkRow {
  readonly network: DataPathNetwork
  readonly endpoints: readonly DataPathEndpoint[]
  readonly services: readonly DataPathService[]
}

const byId = <T extends { readonly id: string }>(items: readonly T[]): ReadonlyMap<string, T> =>
  new Map(items.map((item) => [item.id, item]))

/** Stores the overlay network state in the agent's SQLite database. */
export class TableDatabase implements TableStorage {
  readonly #db: RestingDatabase
  /** The state that was last loaded or saved. `putTables` compares against it by identity to skip unchanged rows. */
  #stored: NetworkTables | undefined

  constructor(db: RestingDatabase) {
    this.#db = db
  }

  async loadTables(): Promise<NetworkTables | undefined> {
    const rows = await this.#db.read('SELECT id, data FROM networks ORDER BY id')
    const [head, ...networks] = rows.map((row) => textColumn(row, 'data'))
    if (head === undefined) return undefined
    const { nodeId, port, nodes } = JSON.parse(head) as HeadRow
    this.#stored = {
      nodeId,
      port,
      nodes: byId(nodes),
      networks: new Map(
        networks.map((text) => {
          const { network, endpoints, services } = JSON.parse(text) as NetworkRow
          return [network.id, { network, endpoints: byId(endpoints), services: byId(services) }]
        }),
      ),
    }
    return this.#stored
  }

  /** Call this after deleting the saved network state from the database, so that the next write saves all of it. */
  cleared(): void {
    this.#stored = undefined
  }

  async putTables(tables: NetworkTables): Promise<void> {
    const known = this.#stored?.networks ?? new Map()
    const { nodeId, port, nodes, networks } = tables
    const isHeadSame =
      this.#stored?.nodes === nodes && this.#stored.nodeId === nodeId && this.#stored.port === port
    const ops = isHeadSame ? [] : [put('', { nodeId, port, nodes: [...nodes.values()] })]
    for (const id of known.keys())
      if (!networks.has(id)) ops.push({ sql: 'DELETE FROM networks WHERE id = ?', params: [id] })
    for (const [id, table] of networks) {
      if (known.get(id) === table) continue
      const { network, endpoints, services } = table
      const row: NetworkRow = {
        network,
        endpoints: [...endpoints.values()],
        services: [...services.values()],
      }
      ops.push(put(id, row))
    }
    await this.#db.write(ops)
    this.#stored = tables
  }
}

function put(id: string, row: HeadRow | NetworkRow): SqlOp {
  const sql =
    'INSERT INTO networks (id, data) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET data = excluded.data'
  return { sql, params: [id, JSON.stringify(row)] }
}
