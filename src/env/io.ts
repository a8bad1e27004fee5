import type { Server } from 'node:http'
import type { ServerOptions } from 'node:https'
import { basename, dirname, join } from 'node:path'
import type { Duplex } from 'node:stream'
import type { ConnectionOptions, Server as TlsServer } from 'node:tls'
import type { Database } from './db/sql.js'
import type { Env } from './env.js'
import type { Web } from './web.js'

/** An `Env` plus a node's network and disk access. `withSystemIo` builds the real one; the simulation has its own. */
export interface IoEnv extends Env {
  readonly network: TlsNetwork
  readonly web: Web
  readonly files: Files
  /**
   * Opens a SQLite file, or creates it with mode 0600. Its directory must exist.
   * @param schema statements that run at every open, so they must be idempotent.
   * @param ballastFraction how much of the reserved disk space (the ballast) the database may use up on a full disk:
   * one of `ballastFractions`. Default: none.
   * @throws {DatabaseError} if the file cannot be opened or is not a database, or if the schema fails.
   */
  openDatabase(path: string, schema: readonly string[], ballastFraction?: number): Promise<Database>
  /** Restores the ballast (see `ballast.ts`) while `hasFreeSpace` allows it. Absent if this process keeps no ballast. */
  readonly refillBallast?: (hasFreeSpace: () => boolean) => Promise<void>
  /** Deletes one piece of the ballast if the disk is full, within one of `ballastFractions`. Absent like `refillBallast`. */
  readonly releaseBallast?: (fraction: number) => void
  /** Ends the process. Call it when continuing could damage data. */
  crash(error: Error): void
}

/** TCP and TLS between nodes. HTTP, WebSockets and all role checks are built on top of it. */
export interface TlsNetwork {
  /** Works like `https.createServer`. */
  createServer(options: ServerOptions): Server & Pick<TlsServer, 'setSecureContext'>
  /** Works like `tls.connect`. */
  connect(options: ConnectionOptions): Duplex
  /** Lists the network interfaces that are up, except those of container engines. */
  interfaces(): readonly NetworkInterface[]
}

export interface NetworkInterface {
  readonly name: string
  readonly addresses: readonly string[]
  readonly isLoopback: boolean
  /** True for a real network card, false for a bridge or a tunnel. */
  readonly isDevice: boolean
}

/** A file system. Creating, renaming or removing a file survives a power loss only after `syncDirectory`. */
export interface Files {
  /** The text of a small file, or undefined if it does not exist. */
  read(path: string): string | undefined
  /**
   * @param start the offset of the first byte.
   * @param reused a buffer to reuse for all chunks. Each chunk is then valid only until the next one is requested.
   */
  stream(path: string, start?: number, reused?: Buffer): AsyncIterable<Buffer>
  /** The file's size in bytes, or undefined if it does not exist. */
  size(path: string): number | undefined
  /** The names in a directory. Empty if it does not exist. */
  list(path: string): readonly string[]
  /** Creates the directory and its parents with mode 0700. */
  makeDirectory(path: string): void
  /** Writes the content and syncs it. Not atomic: see `replaceFile`. */
  write(path: string, content: string | AsyncIterable<Uint8Array>, mode: number): Promise<void>
  rename(from: string, to: string): Promise<void>
  /** Removes a file or a whole directory, if it exists. */
  remove(path: string): Promise<void>
  syncDirectory(path: string): Promise<void>
  /** Measures the file system that holds `path`. @throws if the path does not exist. */
  space(path: string): DiskSpace
}

/** The size of a file system, and the part that users other than root can still fill. */
export interface DiskSpace {
  readonly freeBytes: number
  readonly totalBytes: number
  readonly freeInodes: number
  /** 0 if the file system has no fixed number of inodes, like Btrfs. */
  readonly totalInodes: number
}

/**
 * Replaces a file atomically: a crash leaves the old or the new content. Resolves once the new one is durable. If the
 * content is the same, it needs no free space, so a daemon can start on a full disk. Calls for one path must not
 * overlap.
 */
export async function replaceFile(
  files: Pick<Files, 'read' | 'write' | 'rename' | 'syncDirectory'>,
  path: string,
  content: string,
  mode: number,
): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}.new`)
  if (files.read(path) !== content) {
    await files.write(temporary, content, mode)
    await files.rename(temporary, path)
  }
  await files.syncDirectory(dirname(path))
}
