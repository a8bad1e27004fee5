import { join } from 'node:path'
import Type from 'typebox'
import type { Files } from '../../env/io.js'
import { Shape } from '../../model/validation/shape.js'
import type { Spec } from '../../model/spec/index.js'
import { readJsonFile, writeJsonFile } from '../json-file.js'
import { PlanSchema } from '../protocol.js'
import { GatewayBridgeSchema } from './gateway-bridge.js'
import { StandaloneSchema } from './standalone.js'

const text = Type.String()

const JournalSchema = Type.Object({
  plan: PlanSchema,
  /** dockerd's data root. */
  dockerRoot: text,
  /** The owner, group and mode of Docker's socket before the migration. */
  socketAccess: Type.Object({ user: text, group: text, mode: text }),
  /** The settings of Docker's `docker_gwbridge` network before the migration, which an undo restores. */
  gatewayBridge: Type.Optional(GatewayBridgeSchema),
  /** The standalone containers that the migration has suspended, oldest first. */
  suspended: Type.Array(StandaloneSchema),
  /** The standalone containers that the migration has started again, and must still check. */
  started: Type.Array(StandaloneSchema),
  hasStoppedTasks: Type.Boolean(),
})
const shape = new Shape(JournalSchema)

/** The migration state that each host keeps on disk. It contains no specs, secrets or keys. */
export type HostJournal = Spec<typeof JournalSchema>

export const journalPath = (directory: string): string => join(directory, 'journal.json')

export const readJournal = (files: Files, directory: string): HostJournal | undefined =>
  readJsonFile(files, journalPath(directory), shape)

export const writeJournal = (files: Files, directory: string, journal: HostJournal): Promise<void> =>
  writeJsonFile(files, journalPath(directory), journal)
