import { list, text, uint32, uint64 } from '../../../model/spec/schema.js'
import { responseStruct, mapOf, nullable, optional, time } from '../response.js'

/** Schemas of a container's resource usage. The available counters depend on the engine, kernel and cgroup version. */

const counter = (description: string) => optional(nullable(uint64(description)))

const CpuUsageSchema = responseStruct(
  'CpuUsage',
  {
    total_usage: uint64('CPU time of all processes, in nanoseconds.'),
    usage_in_kernelmode: uint64('CPU time in the kernel, in nanoseconds.'),
    usage_in_usermode: uint64('CPU time outside the kernel, in nanoseconds.'),
  },
  'CPU time since the container started.',
)

const ThrottlingDataSchema = responseStruct(
  'ThrottlingData',
  {
    periods: uint64('Number of scheduler periods.'),
    throttled_periods: uint64('Number of periods in which the container reached its limit.'),
    throttled_time: uint64('Time that the container had to wait, in nanoseconds.'),
  },
  'The effect of the CPU limit.',
)

const CpuStatsSchema = responseStruct(
  'CpuStats',
  {
    cpu_usage: CpuUsageSchema,
    system_cpu_usage: counter('CPU time of the whole host, in nanoseconds.'),
    online_cpus: optional(nullable(uint32('Number of CPUs of the host.'))),
    throttling_data: ThrottlingDataSchema,
  },
  'Use of the CPU. To get the load, compare two samples.',
)

const BlkioStatEntrySchema = responseStruct(
  'BlkioStatEntry',
  {
    major: uint64('Major number of the device.'),
    minor: uint64('Minor number of the device.'),
    op: text('Operation, such as `read` or `write`.'),
    value: uint64('Number of bytes.'),
  },
  'Bytes by device and operation.',
)

const BlkioStatsSchema = responseStruct(
  'BlkioStats',
  {
    io_service_bytes_recursive: optional(nullable(list(BlkioStatEntrySchema, 'Bytes read and written.'))),
  },
  'Use of block devices.',
)

const MemoryStatsSchema = responseStruct(
  'MemoryStats',
  {
    usage: counter('Memory in use, in bytes. Includes the page cache.'),
    stats: optional(nullable(mapOf(uint64(), 'Counters of the kernel, such as `inactive_file`.'))),
    limit: counter('Memory limit, in bytes. Without a limit, the memory of the host.'),
  },
  'Use of memory. All members are absent if the container is not running.',
)

const NetworkStatsSchema = responseStruct(
  'NetworkStats',
  {
    rx_bytes: uint64('Bytes received.'),
    rx_packets: uint64('Packets received.'),
    rx_errors: uint64('Packets received with errors.'),
    rx_dropped: uint64('Received packets that were dropped.'),
    tx_bytes: uint64('Bytes sent.'),
    tx_packets: uint64('Packets sent.'),
    tx_errors: uint64('Packets that could not be sent.'),
    tx_dropped: uint64('Packets that were dropped instead of sent.'),
  },
  'Traffic of one network interface.',
)

const PidsStatsSchema = responseStruct(
  'PidsStats',
  {
    current: counter('Number of processes and threads.'),
    limit: counter('Highest number allowed.'),
  },
  'Processes of the container.',
)

export const ContainerStatsSchema = responseStruct(
  'ContainerUsage',
  {
    id: optional(nullable(text('ID of the container.'))),
    name: optional(nullable(text('Name of the container, with a slash before it.'))),
    read: time('Time of this sample.'),
    preread: time('Time of the sample before. The year 0001 means that there is none.'),
    cpu_stats: optional(nullable(CpuStatsSchema)),
    precpu_stats: optional(nullable(CpuStatsSchema)),
    memory_stats: optional(nullable(MemoryStatsSchema)),
    networks: optional(nullable(mapOf(NetworkStatsSchema, 'Traffic by the name of the interface.'))),
    pids_stats: optional(nullable(PidsStatsSchema)),
    blkio_stats: optional(nullable(BlkioStatsSchema)),
  },
  'The resources that a container uses at one moment.',
)
