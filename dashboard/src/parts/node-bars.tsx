import { reservedOn } from '../api/derived.js'
import type { Node } from '../api/types.js'
import { bytes, cpus } from '../model/format.js'
import { Bar } from './bar.js'

export function CpuBar({ node }: { readonly node: Node }) {
  const { NanoCPUs = 0 } = node.Description.Resources ?? {}
  return <Bar label="CPUs reserved" used={reservedOn(node.ID).nanoCpus} total={NanoCPUs} text={cpus} />
}

export function MemoryBar({ node }: { readonly node: Node }) {
  const { MemoryBytes = 0 } = node.Description.Resources ?? {}
  return (
    <Bar label="Memory reserved" used={reservedOn(node.ID).memoryBytes} total={MemoryBytes} text={bytes} />
  )
}
