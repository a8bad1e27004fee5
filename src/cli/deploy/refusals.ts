import { ComposeError } from '../../compose/positions.js'
import type { Project } from '../../compose/project.js'
import { containerOptionLabels } from '../../compose/stack/labels.js'
import { DaemonError } from '../daemon-client.js'

/** If the swarm refuses a label that stands for a key of the file, adds the key and its line. Other errors stay. */
export function withPosition(error: unknown, { model, positions }: Project): unknown {
  if (!(error instanceof DaemonError)) return error
  for (const [key, service] of Object.entries(model.services)) {
    for (const [label, value] of Object.entries(containerOptionLabels(service))) {
      if (!error.message.includes(`label ${label}=${value}`)) continue
      const path = ['services', key, label.replace('skep.', '').replace('-', '_')]
      return new ComposeError(error.message, path, positions.at(path))
    }
  }
  return error
}
