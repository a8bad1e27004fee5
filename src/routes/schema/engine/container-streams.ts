import { flag, list, text, texts } from '../../../model/spec/schema.js'
import { responseStruct, nullable } from '../response.js'
import { operation } from '../operation.js'
import { ContainerStatsSchema } from './container-stats.js'
import { outputResponse, tarBody, tarResponse } from './operation.js'
import { relayedRoutes } from './routes.js'

const ContainerProcessesSchema = responseStruct(
  'ContainerProcesses',
  {
    Titles: nullable(texts('Titles of the columns, such as `PID`.')),
    Processes: nullable(list(texts(), 'One list of values per process, in the order of the titles.')),
  },
  'Processes of a container, in the form that `ps` prints.',
)

const path = text('Path in the container.')

const streams = {
  stdout: flag('Include stdout.'),
  stderr: flag('Include stderr.'),
}

/** Operations that move data into or out of a container: output, files and statistics. */
export const containerStreamOperations = {
  containerLogs: operation({
    route: 'GET /containers/{id}/logs',
    role: 'admin',
    id: 'ContainerLogs',
    summary: 'Get the logs of a container',
    description:
      'Needs `stdout`, `stderr` or both. With a terminal, the response is the raw output. Without one, each piece of output has a header of 8 bytes: the stream (1 is stdout, 2 is stderr), three zeros, and the length as a big-endian number of 4 bytes.',
    query: {
      ...streams,
      follow: flag('Keep the connection open and stream new output.'),
      since: text('Only output from this Unix time on.'),
      until: text('Only output up to this Unix time.'),
      timestamps: flag('Begin each line with its time.'),
      tail: text('Number of lines from the end, or `all`.'),
    },
    responses: { 200: outputResponse('The output.') },
  }),
  containerAttach: operation({
    ...relayedRoutes.attach,
    id: 'ContainerAttach',
    summary: 'Attach to a container',
    description:
      'Streams the output until the container exits, in the same format as `ContainerLogs`. Needs `stream`, `logs` or both. To write to stdin, send the headers `Connection: Upgrade` and `Upgrade: tcp`: after a 101 response, the connection carries raw bytes in both directions. Generated clients cannot do that.',
    query: {
      ...streams,
      logs: flag('Begin with the output so far.'),
      stream: flag('Stream new output until the container exits.'),
      stdin: flag('Pass what the client sends to stdin.'),
      detachKeys: text('Keys that detach the client, such as `ctrl-p,ctrl-q`.'),
    },
    responses: { 200: outputResponse('The output.') },
    errors: [409],
  }),
  containerTop: operation({
    route: 'GET /containers/{id}/top',
    role: 'admin',
    id: 'ContainerTop',
    summary: 'List the processes of a container',
    description: 'Runs `ps` on the host, and returns what it prints of the container.',
    query: { ps_args: text('Arguments for `ps`. The default is `-ef`.') },
    responses: { 200: { description: 'The processes.', schema: ContainerProcessesSchema } },
    errors: [409],
  }),
  containerStats: operation({
    route: 'GET /containers/{id}/stats',
    role: 'admin',
    id: 'ContainerStats',
    summary: 'Get the resource usage of a container',
    description:
      'Returns the use of CPU, memory, network and disk. Generated clients need `stream=false`: without it, the response is one JSON object per second, and does not end.',
    query: {
      stream: flag('Send a sample every second. This is the default.'),
      'one-shot': flag('With `stream=false`: respond at once, without `precpu_stats`.'),
    },
    responses: { 200: { description: 'The usage.', schema: ContainerStatsSchema } },
  }),
  containerArchive: operation({
    route: 'GET /containers/{id}/archive',
    role: 'admin',
    id: 'ContainerArchive',
    summary: 'Copy files out of a container',
    description: 'Returns a file or directory as a tar archive. The container need not run.',
    query: { path },
    required: ['path'],
    responses: { 200: tarResponse('A tar archive of the file or directory.') },
  }),
  containerArchiveInfo: operation({
    route: 'HEAD /containers/{id}/archive',
    role: 'admin',
    id: 'ContainerArchiveInfo',
    summary: 'Get information about a file in a container',
    description:
      'The header `X-Docker-Container-Path-Stat` holds a JSON object in base64 with the name, size, mode, time and link target of the file.',
    query: { path },
    required: ['path'],
    responses: { 200: 'The file exists.' },
  }),
  putContainerArchive: operation({
    route: 'PUT /containers/{id}/archive',
    role: 'admin',
    tag: 'Container',
    id: 'PutContainerArchive',
    summary: 'Copy files into a container',
    description: 'Extracts a tar archive, which can be compressed with gzip, bzip2 or xz, into a directory.',
    query: {
      path: text('Directory in the container. It must exist.'),
      noOverwriteDirNonDir: text(
        '`1` refuses to replace a directory with a file, or a file with a directory.',
      ),
      copyUIDGID: text('`1` keeps the owners that the archive names.'),
    },
    required: ['path'],
    body: tarBody,
    responses: { 200: 'The files are in the container.' },
  }),
}
