/** The veth pair between the gateway namespace and the host. */

/** The end in the gateway namespace. */
export const uplinkDevice = 'uplink'
export const uplinkMac = '02:53:00:01:00:02'
/** The MAC address of the host's end. It identifies that device, whose name Docker's own bridge may have too. */
export const hostMac = '02:53:00:01:00:01'
