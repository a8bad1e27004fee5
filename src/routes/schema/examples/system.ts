import { at, ids, type Examples } from './example.js'
import { swarmOfInfo } from './swarm.js'

const platform = { Os: 'linux', Arch: 'amd64' }
const versions = { ApiVersion: '1.56', MinAPIVersion: '1.24' }

export const systemExamples: Examples = {
  SystemPing: { response: 'OK' },
  SystemPingHead: {},
  SystemVersion: {
    response: {
      Platform: { Name: 'Skep 0.2.0' },
      Components: [
        { Name: 'Engine', Version: '29.1.3', Details: { ...versions, ...platform } },
        { Name: 'Skep', Version: '0.2.0', Details: { GitCommit: '1f150bb' } },
      ],
      Version: '29.1.3',
      ...versions,
      GitCommit: 'fbf3ed2',
      GoVersion: 'go1.25.5',
      ...platform,
      KernelVersion: '6.12.57',
      BuildTime: '2025-12-12T14:48:46.000000000+00:00',
    },
  },
  SystemInfo: {
    response: {
      ID: '9b6f4a7e-7c1d-4c0c-8d0a-2f5b3c1e6a90',
      Containers: 3,
      ContainersRunning: 2,
      ContainersPaused: 0,
      ContainersStopped: 1,
      Images: 4,
      Driver: 'overlayfs',
      DriverStatus: [['driver-type', 'io.containerd.snapshotter.v1']],
      Plugins: {
        Volume: ['local'],
        Network: ['bridge', 'host', 'ipvlan', 'macvlan', 'null', 'overlay'],
        Authorization: null,
        Log: ['json-file', 'local', 'syslog'],
      },
      MemoryLimit: true,
      SystemTime: at('09:30:02.177'),
      Debug: false,
      LoggingDriver: 'json-file',
      CgroupDriver: 'systemd',
      CgroupVersion: '2',
      KernelVersion: '6.12.57',
      OperatingSystem: 'Debian GNU/Linux 13 (trixie)',
      OSType: 'linux',
      Architecture: 'x86_64',
      NCPU: 2,
      MemTotal: 8_589_934_592,
      DockerRootDir: '/var/lib/docker',
      Name: 'node-1',
      Labels: [],
      ServerVersion: '29.1.3',
      DefaultRuntime: 'runc',
      LiveRestoreEnabled: false,
      SecurityOptions: ['name=seccomp,profile=builtin', 'name=cgroupns'],
      Swarm: swarmOfInfo,
      Warnings: null,
    },
  },
  SystemEvents: {
    query: { since: '0', until: '1768469420', filters: '{"type":["service"]}' },
    reads: { until: 'date +%s' },
    response: {
      Type: 'service',
      Action: 'create',
      Actor: { ID: ids.service, Attributes: { name: 'web' } },
      scope: 'swarm',
      time: 1_768_469_405,
      timeNano: 1_768_469_405_972_000_000,
    },
  },
}
