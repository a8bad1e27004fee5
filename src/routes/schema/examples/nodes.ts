import { idOf, versionOf, type Examples } from './example.js'
import { head, ids, tlsInfo } from './objects.js'

const node = {
  ...head(ids.node, 6, '09:30:00.427', '09:30:00.729'),
  Spec: { Labels: {}, Role: 'manager', Availability: 'active' },
  Description: {
    Hostname: 'node-1',
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: { NanoCPUs: 2_000_000_000, MemoryBytes: 8_589_934_592 },
    Engine: {
      EngineVersion: '29.1.3',
      Plugins: [
        { Type: 'Log', Name: 'json-file' },
        { Type: 'Network', Name: 'bridge' },
        { Type: 'Network', Name: 'overlay' },
        { Type: 'Volume', Name: 'local' },
      ],
    },
    TLSInfo: tlsInfo,
  },
  Status: { State: 'ready', Addr: '192.0.2.10' },
  ManagerStatus: { Leader: true, Reachability: 'reachable', Addr: '192.0.2.10:2377' },
}

const reads = { id: idOf('/nodes') }

export const nodeExamples: Examples = {
  NodeList: { query: { filters: '{"role":["manager"]}' }, response: [node] },
  NodeInspect: { id: ids.node, reads, response: node },
  NodeUpdate: {
    id: ids.node,
    query: { version: 6 },
    reads: { ...reads, version: versionOf('/nodes/$id') },
    body: { Role: 'manager', Availability: 'active', Labels: { zone: 'eu' } },
  },
  NodeDelete: { id: 'node-2' },
}
