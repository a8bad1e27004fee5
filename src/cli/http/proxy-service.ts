import { nanosPerMs } from '../../model/duration.js'
import { proxyFolder } from '../../model/sites.js'
import type { ServiceSpec } from '../../model/spec/index.js'

export const proxyName = 'skep-http'
export const proxyPorts: readonly number[] = [80, 443]

const entryPoints = ['web', 'websecure']
const seconds = (count: number) => count * 1000 * nanosPerMs
const defaultMode = { Replicated: { Replicas: 2 } }
const rollout = { Parallelism: 1, Order: 'start-first' }

const defaultSpec: ServiceSpec = {
  Name: proxyName,
  // Both replicas may start on one node. They must spread as soon as there is another.
  Labels: { 'skep.http.proxy': 'true', 'skep.placement.strategy': 'spread', 'skep.rebalance': 'auto' },
  Mode: defaultMode,
  TaskTemplate: {
    ContainerSpec: {
      Image: 'traefik:v3.7.1',
      Args: [
        `--providers.file.directory=${proxyFolder}`,
        // By default, Traefik applies a change only every two seconds, and each drain would wait for that.
        '--providers.providersthrottleduration=10ms',
        '--global.checknewversion=false',
        ...entryPoints.flatMap((name, at) => [
          `--entrypoints.${name}.address=:${proxyPorts[at]}`,
          // The default of one minute ends slow uploads.
          `--entrypoints.${name}.transport.respondingtimeouts.readtimeout=1h`,
        ]),
      ],
      ReadOnly: true,
      CapabilityDrop: ['ALL'],
      CapabilityAdd: ['CAP_NET_BIND_SERVICE'],
      // Traefik gives open requests ten seconds.
      StopGracePeriod: seconds(15),
    },
    RestartPolicy: { Condition: 'any', Delay: seconds(1) },
  },
  UpdateConfig: { ...rollout, FailureAction: 'rollback' },
  RollbackConfig: rollout,
  EndpointSpec: {
    Ports: proxyPorts.map((port) => ({ Protocol: 'tcp', PublishedPort: port, TargetPort: port })),
  },
}

export interface ProxyOptions {
  readonly image?: string
  readonly replicas?: number
  /** The addresses or subnets, with commas, whose `X-Forwarded-For` counts. */
  readonly trust?: string
}

/** Returns the spec of the proxy. An existing one keeps everything that the options do not name, except 0 replicas. */
export function proxySpec({ image, replicas, trust }: ProxyOptions, spec = defaultSpec): ServiceSpec {
  const { Args = [], ...container } = spec.TaskTemplate?.ContainerSpec ?? {}
  const trusting = entryPoints.map((name) => `--entrypoints.${name}.forwardedheaders.trustedips=`)
  const others = Args.filter((arg) => !trusting.some((flag) => arg.startsWith(flag)))
  const ContainerSpec = {
    ...container,
    ...(image !== undefined && { Image: image }),
    Args:
      trust === undefined ? Args : [...others, ...(trust === '' ? [] : trusting.map((flag) => flag + trust))],
  }
  return {
    ...spec,
    ...(spec.Mode?.Replicated?.Replicas === 0 && { Mode: defaultMode }),
    ...(replicas !== undefined && { Mode: { Replicated: { Replicas: replicas } } }),
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec },
  }
}
