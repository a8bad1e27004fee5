import { badRequest } from '../../model/errors.js'
import {
  formatIpSubnet,
  isInSubnet,
  isSubnetWithin,
  parseIp,
  parseIpSubnet,
  type IpSubnet,
} from '../../model/ip.js'
import type { IPAMConfig } from '../../model/spec/index.js'

/**
 * Validates a network's IPAM configs, each on its own.
 * @throws {SwarmError} InvalidArgument, listing every problem.
 * Behaviour: dockerd 28.5, ValidateIPAM.
 */
export function checkIpamConfigs(configs: readonly IPAMConfig[]): void {
  const faults = configs.flatMap(faultsOf)
  if (faults.length === 0) return
  const lines = faults.length === 1 ? faults : faults.map((fault) => `* ${fault}`)
  throw badRequest(['invalid network config:', ...lines].join('\n'))
}

function faultsOf({
  Subnet = '',
  IPRange = '',
  Gateway = '',
  AuxiliaryAddresses = {},
}: IPAMConfig): string[] {
  const subnet = parseIpSubnet(Subnet)
  if (subnet === undefined) return [`invalid subnet ${Subnet}: invalid CIDR block notation`]
  const inSubnet = [
    [`subnet ${Subnet}`, boundaryFault(Subnet, subnet)],
    [`ip-range ${IPRange}`, IPRange === '' ? undefined : rangeFault(IPRange, subnet)],
    [`gateway ${Gateway}`, Gateway === '' ? undefined : addressFault(Gateway, subnet)],
    ...Object.entries(AuxiliaryAddresses).map(([name, address]) => [
      `auxiliary address ${name}`,
      address === '' ? undefined : addressFault(address, subnet),
    ]),
  ]
  return inSubnet.flatMap(([what, fault]) => (fault === undefined ? [] : [`invalid ${what}: ${fault}`]))
}

/** Returns an error message if the CIDR has host bits set, as in `10.0.0.5/24`. */
function boundaryFault(text: string, subnet: IpSubnet): string | undefined {
  const [address = ''] = text.split('/')
  return parseIp(address)?.value === subnet.base ? undefined : `it should be ${formatIpSubnet(subnet)}`
}

function rangeFault(text: string, subnet: IpSubnet): string | undefined {
  const range = parseIpSubnet(text)
  if (range === undefined) return 'invalid CIDR block notation'
  if (range.family !== subnet.family) return familyFault(subnet)
  const parent = `parent subnet ${formatIpSubnet(subnet)}`
  if (range.prefixLength < subnet.prefixLength) return `CIDR block is bigger than its ${parent}`
  return (
    boundaryFault(text, range) ??
    (isSubnetWithin(subnet, range) ? undefined : `${parent} doesn't contain ip-range`)
  )
}

function addressFault(text: string, subnet: IpSubnet): string | undefined {
  const address = parseIp(text)
  if (address === undefined) return 'invalid address'
  if (address.family !== subnet.family) return familyFault(subnet)
  if (isInSubnet(subnet, address)) return undefined
  return `parent subnet ${formatIpSubnet(subnet)} doesn't contain this address`
}

function familyFault({ family }: IpSubnet): string {
  return `parent subnet is an IPv${family} block`
}
