import { example, list, stringMap, struct, text, texts } from '../../model/spec/schema.js'
import { operation } from './operation.js'
import { objectResponse, optional, responseStruct, time } from './response.js'

const VariableSchema = responseStruct(
  'StackVariable',
  {
    name: example('DB_PASSWORD', text('Name of the variable.')),
    value: optional(text('Its value, with the stored variables that it refers to. Viewers do not get it.')),
    template: optional(
      text('The stored text, if it refers to other variables. Each deployment fills them in.'),
    ),
    stackName: text('The stack that stores it. A copy with data also has the variables of its original.'),
    updatedAt: time('When it got this value.'),
  },
  'A variable that the swarm stores for the deployments of a stack.',
)

const VariablesRequestSchema = struct(
  'StackVariablesRequest',
  {
    set: example({ LOG_LEVEL: 'debug' }, stringMap('The values to store, by name.')),
    templates: texts(
      'The names in `set` whose values refer to other variables, as `${NAME}`. In those, write `$$` for a dollar sign.',
    ),
    remove: texts('The names of the variables to remove.'),
  },
  'A change of the variables of a stack. The others stay as they are.',
)

export const variableOperations = {
  list: operation({
    route: 'GET /skep/v1/stacks/{id}/variables',
    role: 'view',
    id: 'StackVariableList',
    stability: 'experimental',
    summary: 'List the stored variables of a stack',
    description: 'A stack can have variables before its first deployment, and keeps them after its removal.',
    responses: objectResponse(
      'StackVariableList',
      { variables: list(VariableSchema, 'Sorted by name.') },
      'The variables.',
    ),
  }),
  change: operation({
    route: 'POST /skep/v1/stacks/{id}/variables',
    role: 'deploy',
    id: 'StackVariableUpdate',
    stability: 'experimental',
    summary: 'Store or remove variables of a stack',
    description: 'The services get the new values with the next deployment.',
    body: VariablesRequestSchema,
    responses: { 204: 'The variables are stored.' },
  }),
}
