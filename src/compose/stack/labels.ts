import type { ComposeDeviceRequest, ServiceModel, Environment } from '../model.js'

/** Converts Compose keys that have no field in Docker's service spec to Skep's own labels. */
export function containerOptionLabels(service: ServiceModel): Environment {
  const { devices = [], security_opt: securityOptions = [], deploy } = service
  const requests = [...(service.gpus ?? []), ...(deploy?.resources?.reservations?.devices ?? [])]
  const isNamed = ({ driver }: ComposeDeviceRequest) => driver === 'cdi'
  // A source that is not a path is a CDI name, such as `vendor.com/gpu=all`.
  const paths = devices.map(({ source, target, permissions }) =>
    source === target && !source.startsWith('/') ? source : `${source}:${target}:${permissions}`,
  )
  const names = requests.filter(isNamed).flatMap(({ device_ids: ids = [] }) => ids)
  const labels: readonly (readonly [name: string, value: string | undefined])[] = [
    ['skep.devices', csv([...paths, ...names])],
    ['skep.gpus', gpus(requests.filter((request) => !isNamed(request)))],
    ['skep.ipc', service.ipc || undefined],
    ['skep.pid', service.pid || undefined],
    ['skep.privileged', service.privileged === true ? 'true' : undefined],
    ['skep.security-opt', csv(securityOptions.map((option) => option.replace(/^([\w-]+):/, '$1=')))],
    ['skep.shm-size', service.shm_size],
  ]
  return Object.fromEntries(labels.filter((label): label is [string, string] => label[1] !== undefined))
}

/** Formats a GPU request in the syntax of `docker run --gpus`. */
function gpus([request, ...others]: readonly ComposeDeviceRequest[]): string | undefined {
  if (others.length > 0) throw new Error('a service can request GPUs only once')
  if (request === undefined) return undefined
  const { count, device_ids: devices, driver, capabilities = [] } = request
  const more = capabilities.filter((capability) => capability !== 'gpu')
  return csv([
    ...(devices === undefined
      ? [count === undefined || count < 0 ? 'all' : String(count)]
      : [`device=${devices.join(',')}`]),
    ...(driver === undefined ? [] : [`driver=${driver}`]),
    ...(more.length === 0 ? [] : [`capabilities=${more.join(',')}`]),
  ])
}

function csv(items: readonly string[]): string | undefined {
  if (items.length === 0) return undefined
  return items.map((item) => (item.includes(',') ? `"${item}"` : item)).join(',')
}
