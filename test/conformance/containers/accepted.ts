import type { AcceptedDifference } from '../accepted-differences.js'

/**
 * Deliberate differences between Skep's containers and those of dockerd in swarm mode.
 * docs/contributing/container-fields.md lists them.
 */
export const containerDifferences: readonly AcceptedDifference[] = [
  {
    name: 'all-names-of-a-host',
    reason: 'A line of extra hosts may have several names; dockerd takes the first and drops the others.',
    steps: /^container of process$/,
    at: /^body\.HostConfig\.ExtraHosts$/,
    skep: /"three:1\.2\.3\.5"/,
  },
  {
    name: 'all-host-ports',
    reason: 'A port of the container may be published twice; dockerd takes the last and drops the other.',
    steps: /^container of ports$/,
    at: /^body\.HostConfig\.PortBindings\.80\/tcp$/,
    skep: /"8085".*"8086"/,
  },
  {
    name: 'secret-files-are-bind-mounts',
    reason:
      "Secrets and configs come from files in the host's memory: the engine's own way is not in its API.",
    steps: /^container of (files|twice)$/,
    at: /^body\.(HostConfig\.)?Mounts$/,
    docker: /^(absent|\[\])$/,
    skep: /"Source":"[^"]*\/task-files\//,
  },
  {
    name: 'owner-label',
    reason: 'A skepd finds its containers by this label after it has lost the files of its swarm.',
    steps: /^container of /,
    at: /^body\.Config\.Labels\.skep\.owner$/,
    docker: /^absent$/,
    skep: /:<skepd directory>\/data"$/,
  },
  {
    name: 'log-limit',
    reason: 'The log of one task must not fill the disk.',
    steps: /^container of /,
    at: /^body\.HostConfig\.LogConfig\.Config\.max-(size|file)$/,
    docker: /^absent$/,
    skep: /^"(20971520|5)"$/,
  },
  {
    name: 'file-per-reference',
    reason: 'dockerd has one file for each secret: the last reference says whose it is everywhere.',
    steps: /^file \/run\/secrets\/below\/first of twice$/,
    at: /^body$/,
    docker: /^"regular file 444 5:0/,
    skep: /^"regular file 440 0:0/,
  },
  {
    name: 'node-in-payloads',
    reason: "dockerd knows only the node's ID when it expands templates of secrets and configs.",
    steps: /^file \/node of twice$/,
    at: /^body$/,
    skep: /<hostname> on linux/,
  },
  {
    name: 'first-network-is-the-mode',
    reason: "The engine's API wants the first network as the mode; dockerd joins its own containers later.",
    steps: /^container of networked$/,
    at: /^body\.HostConfig\.NetworkMode$/,
    docker: /^"(default|bridge)"$/,
    skep: /^"overlay1"$/,
  },
  {
    name: 'absent-privileges',
    reason: 'Privileges that nobody asked for are left out where dockerd writes null.',
    steps: /^task of (limits|(.*-)?credentials)$/,
    at: /\.Privileges\.(CredentialSpec|SELinuxContext)$/,
    docker: /^null$/,
    skep: /^absent$/,
  },
  {
    name: 'newer-privileges',
    reason: 'API 1.44 has more privileges than the engine that is compared.',
    steps: /^task of (limits|(.*-)?credentials)$/,
    at: /\.Privileges\.NoNewPrivileges$/,
    docker: /^absent$/,
    skep: /^false$/,
    only: '20.10',
  },
  {
    name: 'task-failure',
    reason:
      'Skep names the cause of a failure in a field, so that no client must read the text of the error.',
    steps: /^task of unstartable$/,
    at: /\.Status\.Failure$/,
    skep: /^"start"$/,
  },
]
