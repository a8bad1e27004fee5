import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { promisify } from 'node:util'
import type { Skepd } from '../cluster/skepd.js'

interface Operation {
  readonly operationId: string
  readonly 'x-codeSamples'?: readonly { readonly source: string }[]
  readonly responses: Readonly<Record<string, { readonly content?: Readonly<Record<string, Media>> }>>
}

interface Media {
  readonly example?: unknown
}

export const words = (text: string): readonly string[] => text.trim().split(/\s+/)

/** The operations that need restic, in the order in which they run. */
export const backupSession = words(`
  BackupTargetSet BackupImageSet
  BackupRunPlan BackupRun BackupList BackupSnapshotList BackupSetPlan BackupRestorePlan BackupRestoreVolumes BackupRestoreSet
  BackupRestoreLostPlan BackupRestoreLost BackupRestoreSwarm BackupTakeOver
  BackupDrillRun BackupTargetDelete
`)

export async function operationsOf(skepd: Skepd): Promise<ReadonlyMap<string, Operation>> {
  const document = (await skepd.request('GET', '/openapi.json')).json() as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  }
  const operations = Object.values(document.paths).flatMap((methods) => Object.values(methods))
  return new Map(operations.map((operation) => [operation.operationId, operation]))
}

export type Run = (
  api: { readonly socketPath: string },
  operationId: string,
  ...replaced: readonly Replaced[]
) => Promise<string>
export type Replaced = readonly [example: string | RegExp, here: string]

/** Runs the examples' curl commands in a shell, as if a user had pasted them. */
export async function terminal(t: TestContext, operations: ReadonlyMap<string, Operation>): Promise<Run> {
  const cwd = mkdtempSync(join(tmpdir(), 'skep-examples-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  return async ({ socketPath }, operationId, ...replaced) => {
    const [sample] = operations.get(operationId)?.['x-codeSamples'] ?? []
    assert.ok(sample, `${operationId} has no example`)
    const source = replaced.reduce((text, [example, here]) => text.replace(example, here), sample.source)
    const curl = `command curl --unix-socket ${socketPath} --silent --show-error --fail-with-body`
    const script = `set -e\ncurl() { ${curl} "$@"; }\n${source}`
    return (await promisify(execFile)('bash', ['-c', script], { cwd })).stdout
  }
}

/** Returns the fields of an example that the response lacks. In a list, only the first item is compared. */
function missing(example: unknown, response: unknown, path = ''): readonly string[] {
  if (response === null) return []
  if (typeof example !== typeof response) return [path]
  if (Array.isArray(example) && Array.isArray(response)) {
    return example.length * response.length === 0 ? [] : missing(example[0], response[0], `${path}[]`)
  }
  if (typeof example !== 'object' || example === null) return []
  return Object.entries(example).flatMap(([name, value]) =>
    missing(value, (response as Readonly<Record<string, unknown>>)[name], `${path}.${name}`),
  )
}

/** Returns the operation's example JSON response, if it has one. */
function exampleResponse(operation: Operation | undefined): unknown {
  const [, success] =
    Object.entries(operation?.responses ?? {}).find(([status]) => status.startsWith('2')) ?? []
  return Object.values(success?.content ?? {})[0]?.example
}

/** Runs the examples. Returns, by operation, the fields that an example shows but the response lacks. */
export async function play(
  operations: ReadonlyMap<string, Operation>,
  ids: readonly string[],
  run: (id: string) => Promise<string>,
): Promise<Readonly<Record<string, readonly string[]>>> {
  const promisedTooMuch: Record<string, readonly string[]> = {}
  for (const id of ids) {
    const response = await run(id)
    const example = exampleResponse(operations.get(id))
    if (typeof example !== 'object') continue
    const [firstLine = ''] = response.split('\n')
    const paths = missing(example, JSON.parse(firstLine))
    if (paths.length > 0) promisedTooMuch[id] = paths
  }
  return promisedTooMuch
}
