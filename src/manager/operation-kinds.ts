import { drainKind } from './drain.js'
import { createRotationKind } from './operations/key-rotation.js'
import type { OperationKind } from './operations/kind.js'
import { moveKind } from './operations/moves.js'
import type { ManagerContext, ManagerPart } from './part.js'

/** Lists the core's kinds of operations, and those of the features. */
export function listOperationKinds(parts: readonly ManagerPart[]): readonly OperationKind<ManagerContext>[] {
  const ofFeatures = parts.flatMap((part) => part.operationKinds ?? [])
  return [moveKind, drainKind, createRotationKind(parts), ...ofFeatures]
}
