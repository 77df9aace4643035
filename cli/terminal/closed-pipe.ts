/**
 * Notices that whoever read a pipe is gone while there is nothing to write: `millrace tail topic | head -n 1`.
 *
 * A write would tell, and asking the kernel tells, too: who waits for the writing end of a pipe to become readable, which it never
 * does, is woken by its end. Node waits so for sockets only. So it is given the pipe as one, by the part of it that sockets
 * stand on, which has no public name. Seen on Linux with Node 20 and 26; elsewhere, and where that part is missing, the next write tells.
 */
import { constants, fstatSync, openSync } from 'node:fs'
import { Socket } from 'node:net'

interface SocketHandle {
  open(fd: number): number
}

/** What `process.binding('tcp_wrap')` has. */
interface SocketHandles {
  readonly TCP: new (type: number) => SocketHandle
  readonly constants: { readonly SOCKET: number }
}

/**
 * @param fd - Of the stream that is written to; anything but a pipe has no reader that could go.
 * @returns Ends the watch, which does not keep the process alive.
 */
export function onReaderGone(fd: number | undefined, tell: () => void): () => void {
  const socket = fd === undefined ? null : openAsSocket(fd)
  if (socket === null) return () => undefined
  let isOver = false
  socket.on('error', () => {
    if (!isOver) tell()
  })
  socket.resume()
  socket.unref()
  return () => {
    isOver = true
    socket.destroy()
  }
}

function openAsSocket(fd: number): Socket | null {
  try {
    if (process.platform !== 'linux' || !fstatSync(fd).isFIFO()) return null
    const { TCP, constants: types } = (
      process as unknown as { binding(name: string): SocketHandles }
    ).binding('tcp_wrap')
    const handle = new TCP(types.SOCKET)
    // Opened anew, for a stream has the other already.
    if (handle.open(openSync(`/dev/fd/${fd}`, constants.O_WRONLY)) !== 0) return null
    return new Socket({ handle } as object)
  } catch {
    return null
  }
}
