import { deserialize, serialize } from 'node:v8'
import type { DatabaseConnection } from '../../../src/env/db/connection.js'
import type { Write } from '../../../src/env/db/messages.js'

export const sqliteHeader = 'SQLite format 3'

/** Returns a database as text, because the files of a simulated disk hold only text. */
export function dumpDatabase(sqlite: DatabaseConnection): string {
  const read = (sql: string) => sqlite.read({ sql, params: [] })
  const ops = read("SELECT name, sql FROM sqlite_schema WHERE type = 'table'").flatMap((table) => {
    const { name, sql } = table as Record<string, string>
    const inserts = read(`SELECT * FROM ${name}`).map((row) => {
      const params = Object.values(row)
      return { sql: `INSERT INTO ${name} VALUES (${params.map(() => '?').join()})`, params }
    })
    return [{ sql, params: [] }, ...inserts]
  })
  const [version] = read('PRAGMA user_version').flatMap((row) => Object.values(row))
  ops.push({ sql: `PRAGMA user_version = ${Number(version)}`, params: [] })
  return sqliteHeader + serialize({ ops }).toString('base64')
}

/** Fills an empty database from the text of `dumpDatabase`. An empty text adds nothing. */
export function loadDatabase(sqlite: DatabaseConnection, text: string): void {
  if (text === '') return
  const write = deserialize(Buffer.from(text.slice(sqliteHeader.length), 'base64')) as Write
  for (const failure of sqlite.commit([write]).values()) throw new Error(failure.message)
}
