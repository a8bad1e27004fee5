/**
 * The uplink is the veth pair between the host and the gateway namespace, Skep's network namespace that routes between
 * the containers and the host.
 */

/** The end in the gateway namespace. */
export const uplinkDevice = 'uplink'
export const uplinkMac = '02:53:00:01:00:02'
/**
 * The MAC address of the host's end. Skep recognizes that device by its MAC address, because Docker's own bridge may
 * have the same name, `docker_gwbridge`.
 */
export const hostMac = '02:53:00:01:00:01'
