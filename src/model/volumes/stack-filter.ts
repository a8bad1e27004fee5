import { isSetAside } from './volume-move.js'

/** Narrows a list of volumes to those that the removal of one stack must look at. */
export interface StackFilter {
  readonly name: string
  /** The volumes and paths that the stack's replicas use. These may lack the stack's label. */
  readonly usedVolumes: readonly string[]
}

/**
 * Whether a volume may belong to the stack. A volume that a move or a restore has set aside always matches, because its
 * original may be on another node.
 * @param stackLabel the name of the stack that created the volume, if known.
 */
export function matchesStack(stack: StackFilter, volumeName: string, stackLabel?: string): boolean {
  return stackLabel === stack.name || stack.usedVolumes.includes(volumeName) || isSetAside(volumeName)
}
