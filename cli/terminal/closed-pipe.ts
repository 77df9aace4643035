/**
 * Detects that the reader of a pipe has exited, even while there is nothing to write:
 * `millrace tail topic | head -n 1`.
 *
 * A write would detect it, and so does polling: the write end of a pipe never becomes readable, but a poll
 * for that wakes when the reader closes. Node polls only sockets in this way. So the pipe is wrapped as a
 * socket, through the internal handle class that sockets are built on. This was verified on Linux with Node
 * 20 and 26. Elsewhere, and where that class is missing, the next write detects the closed pipe.
 */
import { constants, fstatSync, openSync } from 'node:fs'
import { Socket } from 'node:net'

interface SocketHandle {
  open(fd: number): number
}

/** The parts of `process.binding('tcp_wrap')` that are used here. */
interface SocketHandles {
  readonly TCP: new (type: number) => SocketHandle
  readonly constants: { readonly SOCKET: number }
}

/**
 * @param fd - The descriptor of the output stream. Only a pipe is watched.
 * @returns A function that ends the watch. The watch does not keep the process alive.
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
    // Open a second descriptor, because a stream already owns the first.
    if (handle.open(openSync(`/dev/fd/${fd}`, constants.O_WRONLY)) !== 0) return null
    return new Socket({ handle } as object)
  } catch {
    return null
  }
}
