import { flag, int, struct, text, texts } from '../../../model/spec/schema.js'
import { responseStruct, nullable } from '../response.js'
import { operation } from '../operation.js'
import { outputResponse } from './operation.js'
import { relayedRoutes } from './routes.js'

const ExecCreateOptionsSchema = struct(
  'ExecCreateOptions',
  {
    Cmd: texts('The command and its arguments.'),
    AttachStdin: flag('Attach to stdin.'),
    AttachStdout: flag('Attach to stdout.'),
    AttachStderr: flag('Attach to stderr.'),
    Tty: flag('Give the command a terminal.'),
    Env: texts('Additional environment variables, each `NAME=value`.'),
    Privileged: flag('Give the command full access to the host.'),
    User: text('User and group that run the command: `user[:group]`, as names or IDs.'),
    WorkingDir: text('Working directory of the command.'),
  },
  'A command to run in a container. Only `Cmd` is required.',
)

const ExecStartOptionsSchema = struct(
  'ExecStartOptions',
  {
    Detach: flag('Respond at once instead of streaming the output.'),
    Tty: flag('The same value as when the command was created.'),
  },
  'How to start the command.',
)

const ExecCreateResultSchema = responseStruct(
  'ExecCreateResult',
  { Id: text('ID of the command, for `ExecStart`.') },
  'The new command.',
)

const ExecInspectSchema = responseStruct(
  'ExecInspect',
  {
    ID: text('ID of the command.'),
    Running: flag('The command is running.'),
    ExitCode: nullable(int('Exit code. `null` until the command has ended.')),
    ContainerID: text('ID of the container.'),
    Pid: int('ID of the process on the host. 0 while there is none.'),
  },
  'A command in a container.',
)

export const execOperations = {
  containerExec: operation({
    ...relayedRoutes.exec,
    tag: 'Exec',
    id: 'ContainerExec',
    summary: 'Create a command in a running container',
    description:
      'Prepares a command without running it. `ExecStart` runs it, and `ExecInspect` returns its exit code.',
    body: ExecCreateOptionsSchema,
    responses: { 201: { description: 'The command exists.', schema: ExecCreateResultSchema } },
    errors: [409],
  }),
  execStart: operation({
    ...relayedRoutes.startExec,
    id: 'ExecStart',
    summary: 'Start a command',
    description:
      'Runs a command that `ContainerExec` created, and streams its output until it ends, in the same format as `ContainerLogs`. To write to stdin, send the headers `Connection: Upgrade` and `Upgrade: tcp`, as with `ContainerAttach`.',
    body: ExecStartOptionsSchema,
    responses: { 200: outputResponse('The output. Empty if `Detach` is set.') },
    errors: [409],
  }),
  execInspect: operation({
    ...relayedRoutes.inspectExec,
    id: 'ExecInspect',
    summary: 'Inspect a command',
    description: 'Tells whether the command is still running, and its exit code.',
    responses: { 200: { description: 'The command.', schema: ExecInspectSchema } },
  }),
}
