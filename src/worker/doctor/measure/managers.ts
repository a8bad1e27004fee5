// Tests the connection from this node to a manager, for `skep doctor`.
import { readFile } from 'node:fs/promises'
import { request } from 'node:https'
import { connect, type Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import type { Env } from '../../../env/env.js'
import { parseHttpDate } from '../../../model/text/time.js'
import type { ManagerLink } from '../facts.js'

export interface Address {
  readonly host: string
  readonly port: number
}

const timeoutMs = 2000

/**
 * Checks a manager's reachability, then the path MTU, then its clock. The order matters, because the clock check uses
 * TLS, which fails if large packets are lost.
 */
export async function managerLink(env: Env, addr: string, address: Address): Promise<ManagerLink> {
  const unreachableLink = { addr, largestPacket: 0, mtu: 0, device: '' }
  try {
    const device = findDevice(await localAddress(env, address))
    const mtu = await readMtu(device)
    const link = { addr, device, mtu }
    if (await doesPacketArrive(env, address, mtu)) {
      return { ...link, largestPacket: mtu, aheadMs: await measureClockOffset(env, address) }
    }
    const sizes = smallerSizes.filter((size) => size < mtu)
    const arrived = await Promise.all(sizes.map((size) => doesPacketArrive(env, address, size)))
    return { ...link, largestPacket: Math.max(0, ...sizes.filter((_, at) => arrived[at])) }
  } catch (error) {
    return { ...unreachableLink, error: getErrorCode(error) }
  }
}

/** Connects to the manager, and returns the local address of that connection. */
function localAddress(env: Env, { host, port }: Address): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port })
    const cancel = env.after(timeoutMs, () => socket.destroy(timedOut()))
    socket.once('connect', () => {
      resolve(socket.localAddress ?? '')
      socket.destroy()
    })
    socket.once('error', reject)
    socket.once('close', cancel)
  })
}

/**
 * Measures how far the manager's clock is ahead, from the `Date` header of a response. Does not verify the certificate,
 * because a node with a wrong clock would reject it.
 */
function measureClockOffset(env: Env, { host, port }: Address): Promise<number> {
  return new Promise((resolve, reject) => {
    const sentMs = env.nowMs()
    const outgoing = request(
      { host, port, path: '/', agent: false, rejectUnauthorized: false },
      (incoming) => {
        incoming.resume()
        // The `Date` header is truncated to whole seconds, so add half a second to compensate.
        const theirMs = parseHttpDate(incoming.headers.date ?? '') + 500
        resolve(theirMs - (sentMs + env.nowMs()) / 2)
      },
    )
    const cancel = env.after(timeoutMs, () => outgoing.destroy(timedOut()))
    outgoing.once('error', reject)
    outgoing.once('close', cancel)
    outgoing.end()
  })
}

const timedOut = () => Object.assign(new Error('no answer'), { code: 'ETIMEDOUT' })
const getErrorCode = (error: unknown) =>
  error instanceof Error && 'code' in error ? String(error.code) : String(error)

/** Packet sizes to try if full-size packets are lost. 1280 is the minimum that IPv6 guarantees. */
const smallerSizes = [1450, 1400, 1350, 1280]
/** Size of the IP and TCP headers, including the TCP timestamp option. */
const headerBytes = { IPv4: 52, IPv6: 72 }

/**
 * Whether a packet of this size reaches the manager. The data is not valid TLS, so the manager closes the connection,
 * which proves that the packet arrived.
 */
function doesPacketArrive(env: Env, { host, port }: Address, size: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket: Socket = connect({ host, port, noDelay: true })
    const end = (hasArrived: boolean) => {
      cancel()
      socket.destroy()
      resolve(hasArrived)
    }
    const cancel = env.after(timeoutMs, () => end(false))
    socket.once('connect', () => {
      const headers = socket.remoteFamily === 'IPv6' ? headerBytes.IPv6 : headerBytes.IPv4
      socket.write(Buffer.alloc(size - headers, 'x'))
    })
    for (const event of ['data', 'end', 'error']) socket.once(event, () => end(true))
  })
}

function findDevice(address: string): string {
  const found = Object.entries(networkInterfaces()).find(([, addresses = []]) =>
    addresses.some((assigned) => assigned.address === address),
  )
  return found?.[0] ?? 'lo'
}

/** The MTU to assume for the loopback device. Its real MTU is larger than any IP packet can be. */
const usualMtu = 1500

async function readMtu(device: string): Promise<number> {
  if (device === 'lo') return usualMtu
  return Number(await readFile(`/sys/class/net/${device}/mtu`, 'utf8'))
}
