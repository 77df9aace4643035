/** The IPC channel between a broker process and the process that launched it. The broker stops when the channel closes. */

/** Set in the environment of a broker that has the channel. */
export const PARENT_VARIABLE = 'MILLRACE_PARENT'
/** To the broker: the whole cluster is stopping, so there is no broker to transfer leadership to. */
export const STOP_ALL = 'stop all'
/** To the broker: stop after transferring leadership. Unlike a second SIGTERM, it never cuts short a stop in progress. */
export const STOP = 'stop'
/** From the broker: another process listens on its port. */
export const PORT_TAKEN = 'port taken'

/** To the broker, which responds with its `ProbeStatus`. */
export const STATUS = 'status'

/** The results of `/readyz` and `/syncz`. */
export interface ProbeStatus {
  readonly isReady: boolean
  readonly isInSync: boolean
}

/** Runs in the broker process: responds to each `STATUS` request from the parent. */
export function reportStatus(getStatus: () => ProbeStatus): void {
  process.on('message', (message) => {
    // Sending fails only if the parent is exiting.
    if (message === STATUS && process.connected) process.send?.(getStatus(), () => undefined)
  })
}

/** The broker's end: calls `stop` when the parent asks for it or exits, also if it has exited already. */
export function followParent(stop: (handsOver: boolean) => void): void {
  process.on('disconnect', () => stop(false))
  process.on('message', (message) => {
    if (message === STOP || message === STOP_ALL) stop(message === STOP)
  })
  process.channel?.unref()
  // Check for an earlier disconnect: Node queues messages until there is a listener, but not the `disconnect` event.
  if (process.send !== undefined && !process.connected) stop(false)
}
