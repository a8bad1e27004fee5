/** A message that explains how a deployment treats one service, such as "./data stays on node-2". */
export interface ServiceNote {
  readonly serviceName: string
  readonly text: string
}

export const noteText = ({ serviceName, text }: ServiceNote): string => `${serviceName}: ${text}`

/** An entry of a deployment plan: one object that is created, updated or removed, and its changed fields. */
interface ObjectChange {
  readonly kind: string
  readonly name: string
  readonly action: string
  readonly changes: readonly { readonly path: string }[]
}

/** Matches the fields of a service spec that notes are about: mounts, constraints and files sent in secrets. */
const placingField = /\.(Mounts|Placement\.Constraints|Labels\[skep\.files\])$/

/** Drops the notes of services whose mounts and constraints do not change, because an earlier deployment has shown them. */
export function newNotes(notes: readonly ServiceNote[], changes: readonly ObjectChange[]): readonly string[] {
  const placed = changes.filter(
    ({ kind, action, changes: fields }) =>
      kind === 'service' && (action === 'create' || fields.some(({ path }) => placingField.test(path))),
  )
  return notes.filter(({ serviceName }) => placed.some(({ name }) => name === serviceName)).map(noteText)
}
