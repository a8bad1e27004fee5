import type { ProductPromise } from '../fault.js'

export const networkPromises: readonly ProductPromise[] = [
  {
    text: "Stacks cannot reach each other's unpublished ports",
    page: 'docs/networks.md',
    faults: [
      {
        name: 'the gateway forwards between containers',
        edits: [
          {
            file: 'src/worker/dataplane/plan/firewall.ts',
            text: '...(connectsContainers ? subnets : []).map(',
            replacement: '...(connectsContainers ? [] : subnets).map(',
          },
        ],
        noticedBy: {
          file: 'unit/worker/dataplane/host-rules.test.ts',
          name: 'the options of docker_gwbridge apply as in Docker',
        },
      },
      {
        name: 'an allocated subnet opens all ports to the host',
        edits: [
          {
            file: 'src/worker/dataplane/plan/host-access.ts',
            text: 'const addresses = reachable.flatMap(',
            replacement: 'const addresses = containers.flatMap(',
          },
        ],
        noticedBy: {
          file: 'unit/worker/dataplane/host-access.test.ts',
          name: 'an allocated subnet opens no port, and the host gets none where LANs are common',
        },
      },
      {
        name: 'a container gets the address of another task by adding it',
        edits: [
          {
            file: 'src/worker/dataplane/plan/container-setup.ts',
            text: 'claims.filter(({ address }) => !taken.has(address))',
            replacement: 'claims.filter(({ address }) => !taken.has(address) || taken.size > 0)',
          },
        ],
        noticedBy: {
          file: 'unit/worker/dataplane/routers.test.ts',
          name: 'a container gets only a free address by adding it',
        },
      },
    ],
  },
  {
    text: 'A port is published only on the addresses that its service names',
    page: 'docs/networks.md',
    faults: [
      {
        name: "the addresses are looked up by the container's port",
        edits: [
          {
            file: 'src/worker/dataplane/plan/published.ts',
            text: 'publishAddrsFor(port, targetPort, claim.protocol)',
            replacement: 'publishAddrsFor(targetPort, targetPort, claim.protocol)',
          },
        ],
        noticedBy: {
          file: 'unit/worker/dataplane/mesh.test.ts',
          name: 'each port of a service can have its own addresses',
        },
      },
    ],
  },
  {
    text: 'A new swarm encrypts the traffic between its servers',
    page: 'docs/networks.md',
    faults: [
      {
        name: 'only networks with their own option take the tunnel',
        edits: [
          {
            file: 'src/worker/dataplane/plan/underlay.ts',
            text: 'network.encrypted || sendsEncrypted(encryption)',
            replacement: 'network.encrypted && sendsEncrypted(encryption)',
          },
        ],
        noticedBy: {
          file: 'unit/worker/dataplane/encryption/phases.test.ts',
          name: 'each phase accepts what its neighbours send',
        },
      },
      {
        name: 'a new swarm starts without encryption',
        edits: [
          {
            file: 'src/node/setup/bootstrap.ts',
            text: '        encryptsByDefault: true,\n        ...(isEncrypted &&',
            replacement: '        ...(isEncrypted &&',
          },
        ],
        noticedBy: { file: 'unit/node/setup/bootstrap.test.ts', name: 'a new swarm encrypts' },
      },
    ],
  },
  {
    text: 'A sealed copy reaches nothing outside',
    page: 'docs/reference/copies.md',
    faults: [
      {
        name: "the seal lets DNS out through the engine's resolver",
        edits: [
          {
            file: 'src/worker/executor/dockerd/networks.ts',
            text: "isSealedTask(task) ? { ...plan, Dns: ['127.0.0.1'] } : plan",
            replacement: 'isSealedTask(task) ? { ...plan } : plan',
          },
        ],
        noticedBy: { file: 'unit/worker/executor/networks.test.ts', name: 'no server outside a sealed task' },
      },
      {
        name: "the seal lets DNS out through Skep's server",
        edits: [
          {
            file: 'src/worker/dataplane/dns/monitor/monitor.ts',
            text: 'hasLocalNetwork: sandbox.isInternal && (await hasLocalNetwork(sandbox)),',
            replacement: 'hasLocalNetwork: sandbox.isInternal || (await hasLocalNetwork(sandbox)),',
          },
        ],
        noticedBy: {
          file: 'unit/worker/dataplane/dns/monitor.test.ts',
          name: 'the server gets sockets only to the upstream servers',
        },
      },
      {
        name: 'the firewall lets internal networks out',
        edits: [
          {
            file: 'src/worker/dataplane/plan/firewall.ts',
            text: "      'iifname @sk_internal drop',\n",
            replacement: '',
          },
        ],
        noticedBy: {
          file: 'unit/worker/dataplane/host-rules.test.ts',
          name: 'every nftables object is well-formed',
        },
      },
    ],
  },
  {
    text: 'A site gets HTTPS, and its certificate is renewed',
    page: 'docs/https.md',
    faults: [
      {
        name: 'a certificate is renewed only when it expires',
        edits: [
          {
            file: 'src/features/https/manager/plan.ts',
            text: 'Math.max(current?.renewAtMs ?? 0, retryAtMs)',
            replacement: 'Math.max(current?.notAfterMs ?? 0, retryAtMs)',
          },
        ],
        noticedBy: {
          file: 'unit/features/https/certificates.test.ts',
          name: 'a certificate is renewed although',
        },
      },
      {
        name: 'plain HTTP is served',
        edits: [
          {
            file: 'src/features/https/worker/site-config.ts',
            text: "[...(tls === 'off' ? [] : ['skep-redirect']), ...router.middlewares]",
            replacement: "[...(tls === 'auto' ? ['skep-redirect'] : []), ...router.middlewares]",
          },
        ],
        noticedBy: { file: 'unit/features/https/proxies.test.ts', name: 'plain HTTP is redirected to HTTPS' },
      },
    ],
  },
  {
    text: 'A protected site admits only its users and addresses',
    page: 'docs/https.md',
    faults: [
      {
        name: 'a visitor behind a trusted CDN passes unchecked',
        edits: [
          {
            file: 'src/features/https/worker/site-config.ts',
            text: "middlewares: accessMiddlewares('forwarded'),",
            replacement: 'middlewares: [],',
          },
        ],
        noticedBy: { file: 'unit/features/https/proxies.test.ts', name: 'each router to a protected task' },
      },
      {
        name: 'a site with an allow list asks for no password',
        edits: [
          {
            file: 'src/features/https/worker/site-config.ts',
            text: '...(auth ? [auth.length > 0',
            replacement: '...(auth && !allow ? [auth.length > 0',
          },
        ],
        noticedBy: { file: 'unit/features/https/proxies.test.ts', name: 'each router to a protected task' },
      },
    ],
  },
]
