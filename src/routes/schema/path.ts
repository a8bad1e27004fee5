import { Type } from 'typebox'
import { flag, text } from '../../model/spec/schema.js'
import { responseStruct } from './response.js'
import { operation } from './operation.js'

export const pathOperation = operation({
  tag: 'Skep',
  id: 'PathCompare',
  summary: 'Check whether this node has a file of the client',
  description:
    'A bind mount shows the files of the client only if the client runs on the node. `skep deploy` asks this before it ties a service to the node.',
  query: {
    path: Type.String({ description: 'Absolute path of a file or folder.' }),
    identity: Type.String({
      description:
        'The file as the client sees it: the boot ID of its kernel, the device and the inode, joined by colons.',
    }),
  },
  responses: {
    200: {
      description: 'The result.',
      schema: responseStruct(
        'PathComparison',
        {
          nodeId: text('ID of this node. Empty outside of a swarm.'),
          hostname: text('Hostname of this node.'),
          same: flag('This node has the very same file at the path.'),
        },
        'Whether a node has a file of the client.',
      ),
    },
  },
  errors: [400, 500],
})
