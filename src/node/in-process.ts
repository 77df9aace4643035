/**
 * In-process connections, alongside the machine's network. `in-process://NAME.in-process` connects any client in this process to
 * a broker that was started in it. Each process has one such network, just as a machine has one loopback interface.
 */
import type { Clock, Network } from '../env/index.ts'
import { InProcessNetwork } from '../env/memory/in-process-network.ts'

/** Host names with this suffix belong to in-process listeners only. */
export const IN_PROCESS_SUFFIX = '.in-process'

let shared: InProcessNetwork | null = null

/** Returns this process's in-process network, and creates it on first use. */
export function inProcessNetwork(clock: Clock): InProcessNetwork {
  shared ??= new InProcessNetwork({ clock })
  return shared
}

/**
 * Combines both networks into one. It listens in-process if the host name ends with `.in-process`, and connects in-process for an
 * `in-process:` URL.
 */
export function joinNetworks(inProcess: Network, machine: Network): Network {
  return {
    resolvesNames: machine.resolvesNames,
    spareDescriptors: machine.spareDescriptors,
    listen: (options, accept) =>
      (options.host.endsWith(IN_PROCESS_SUFFIX) ? inProcess : machine).listen(options, accept),
    connect: (url, options) => (url.startsWith('in-process:') ? inProcess : machine).connect(url, options),
  }
}
