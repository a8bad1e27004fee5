import { at, exampleHost, type Examples } from './example.js'

const id = '7c69cc6e3d97d31a05f1dd691565b720cf4621856344ff6208247da5e48572a9'
export const imageId = 'sha256:5f12404de9ea64eed1943280368361fb3c513454e9242dab34880524879b5e55'
const execId = '65eea3d066e968da8dcfabed89cdba79fffbe31384bece0890831f1d02bfc567'

const endpoint = {
  IPAMConfig: null,
  Links: null,
  Aliases: null,
  MacAddress: 'ae:6c:83:66:b1:b1',
  DriverOpts: null,
  NetworkID: '68e247ec5b082ba1b47212ccaf4dd573bf053ddf13a99f93acf4fb47fbfc7e29',
  EndpointID: '9af1f94842eb34eb8924264b9271397aa2d02b0e6231773b0b86f4bfde132650',
  Gateway: '172.17.0.1',
  IPAddress: '172.17.0.2',
  IPPrefixLen: 16,
  IPv6Gateway: '',
  GlobalIPv6Address: '',
  GlobalIPv6PrefixLen: 0,
}

const published = { IP: '127.0.0.1', PrivatePort: 80, PublicPort: 8080, Type: 'tcp' }
const binding = { HostIp: '127.0.0.1', HostPort: '8080' }

const config = {
  Image: 'busybox:latest',
  Cmd: ['sh', '-c', 'echo ready; sleep 1000'],
  Env: ['TZ=UTC'],
  Labels: { tier: 'tools' },
  ExposedPorts: { '80/tcp': {} },
}

const hostConfig = {
  Init: true,
  Binds: ['tools-data:/data'],
  Memory: 67_108_864,
  PortBindings: { '80/tcp': [binding] },
  RestartPolicy: { Name: 'on-failure', MaximumRetryCount: 3 },
}

const mount = {
  Type: 'volume',
  Name: 'tools-data',
  Source: '/var/lib/docker/volumes/tools-data/_data',
  Destination: '/data',
  Driver: 'local',
  Mode: 'z',
  RW: true,
  Propagation: '',
}

const summary = {
  Id: id,
  Names: ['/toolbox'],
  Image: 'busybox:latest',
  ImageID: imageId,
  Command: "sh -c 'echo ready; sleep 1000'",
  Created: 1_768_469_400,
  Ports: [published],
  Labels: { tier: 'tools' },
  State: 'running',
  Status: 'Up 2 seconds',
  NetworkSettings: { Networks: { bridge: endpoint } },
  Mounts: [mount],
}

const directory = `/var/lib/docker/containers/${id}`

const cpu = (total: number, system: number) => ({
  cpu_usage: { total_usage: total, usage_in_kernelmode: 30_000_000, usage_in_usermode: 60_000_000 },
  system_cpu_usage: system,
  online_cpus: 2,
  throttling_data: { periods: 0, throttled_periods: 0, throttled_time: 0 },
})

const json = `--header 'Content-Type: application/json' --data`
const newExec = (command: object) =>
  `curl -s ${exampleHost}/containers/toolbox/exec ${json} '${JSON.stringify(command)}' | cut -d '"' -f 4`

export const containerExamples: Examples = {
  ContainerCreate: {
    query: { name: 'toolbox' },
    body: { ...config, HostConfig: hostConfig },
    response: { Id: id, Warnings: [] },
  },
  ContainerStart: { id: 'toolbox' },
  ContainerList: { query: { all: true, filters: '{"name":["toolbox"]}' }, response: [summary] },
  ContainerInspect: {
    id: 'toolbox',
    response: {
      Id: id,
      Created: at('09:30:00.015'),
      Path: 'sh',
      Args: ['-c', 'echo ready; sleep 1000'],
      State: {
        Status: 'running',
        Running: true,
        Paused: false,
        Restarting: false,
        OOMKilled: false,
        Dead: false,
        Pid: 233,
        ExitCode: 0,
        Error: '',
        StartedAt: at('09:30:00.266'),
        FinishedAt: '0001-01-01T00:00:00Z',
      },
      Image: imageId,
      ResolvConfPath: `${directory}/resolv.conf`,
      HostnamePath: `${directory}/hostname`,
      HostsPath: `${directory}/hosts`,
      LogPath: `${directory}/${id}-json.log`,
      Name: '/toolbox',
      RestartCount: 0,
      Driver: 'overlay2',
      Platform: 'linux',
      MountLabel: '',
      ProcessLabel: '',
      AppArmorProfile: '',
      ExecIDs: null,
      HostConfig: hostConfig,
      Mounts: [mount],
      Config: config,
      NetworkSettings: {
        SandboxID: '0c27f426ffe5af90ed6bd8efb744033e50c53001584569f61d8d4490ab2c9045',
        SandboxKey: '/var/run/docker/netns/0c27f426ffe5',
        Ports: { '80/tcp': [binding] },
        Networks: { bridge: endpoint },
      },
    },
  },
  ContainerUpdate: {
    id: 'toolbox',
    body: { Memory: 134_217_728, MemorySwap: 268_435_456 },
    response: { Warnings: null },
  },
  ContainerPause: { id: 'toolbox' },
  ContainerUnpause: { id: 'toolbox' },
  ContainerRestart: { id: 'toolbox', query: { t: 1 } },
  ContainerStop: { id: 'toolbox', query: { t: 1 } },
  ContainerKill: { id: 'toolbox', query: { signal: 'SIGKILL' } },
  ContainerWait: { id: 'toolbox', response: { StatusCode: 137 } },
  ContainerRename: { id: 'toolbox', query: { name: 'old-toolbox' } },
  ContainerDelete: { id: 'old-toolbox', query: { force: true, v: true } },
  ContainerPrune: {
    query: { filters: '{"until":["24h"]}' },
    response: { ContainersDeleted: [id], SpaceReclaimed: 4096 },
  },
  ContainerLogs: { id: 'toolbox', query: { stdout: true, stderr: true, tail: '100' }, output: '-' },
  ContainerAttach: {
    id: 'toolbox',
    query: { logs: true, stream: false, stdout: true, stderr: true },
    output: '-',
  },
  ContainerTop: {
    id: 'toolbox',
    response: {
      Titles: ['UID', 'PID', 'PPID', 'C', 'STIME', 'TTY', 'TIME', 'CMD'],
      Processes: [['root', '233', '208', '0', '09:30', '?', '00:00:00', 'sleep 1000']],
    },
  },
  ContainerStats: {
    id: 'toolbox',
    query: { stream: false },
    response: {
      read: at('09:30:04.321'),
      preread: at('09:30:03.274'),
      cpu_stats: cpu(100_619_263, 498_130_000_000),
      precpu_stats: cpu(79_673_820, 496_100_000_000),
      memory_stats: { usage: 380_928, limit: 67_108_864 },
      networks: {
        eth0: {
          rx_bytes: 1042,
          rx_packets: 11,
          rx_errors: 0,
          rx_dropped: 0,
          tx_bytes: 126,
          tx_packets: 3,
          tx_errors: 0,
          tx_dropped: 0,
        },
      },
      pids_stats: { current: 1 },
    },
  },
  ContainerArchive: { id: 'toolbox', query: { path: '/data' }, output: 'data.tar' },
  ContainerArchiveInfo: { id: 'toolbox', query: { path: '/data/notes.txt' } },
  PutContainerArchive: {
    id: 'toolbox',
    prepare: 'echo hello >notes.txt && tar -cf notes.tar notes.txt',
    query: { path: '/data' },
    upload: 'notes.tar',
  },
  ContainerExec: {
    id: 'toolbox',
    body: { Cmd: ['date'], AttachStdout: true, AttachStderr: true },
    response: { Id: execId },
  },
  ExecStart: {
    id: execId,
    reads: { id: newExec({ Cmd: ['date'], AttachStdout: true }) },
    body: { Detach: false },
    output: '-',
  },
  ExecInspect: {
    id: execId,
    reads: { id: newExec({ Cmd: ['date'], AttachStdout: true }) },
    response: {
      ID: execId,
      Running: false,
      ExitCode: null,
      ContainerID: id,
      Pid: 0,
    },
  },
}
