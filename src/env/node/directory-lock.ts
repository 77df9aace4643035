/**
 * The exclusive lock on a data directory, held by a socket that stays bound as long as the process runs.
 *
 * Node offers no `flock`, and a file with a process id in it goes stale: after kill -9, a dead holder cannot
 * be distinguished from a live process that has reused its ID. A listening socket is closed by the kernel
 * however its process dies, and binding is atomic. The socket also sends the holder's identity to any process
 * that connects.
 *
 * - Linux: first an abstract socket named after the directory's device and inode, so that every path to it gives
 *   the same name. It leaves nothing behind, and only one of two starting processes can bind it. Abstract names belong to a network
 *   namespace, though, and two containers may share a volume. So second, a socket file `.lock` in the
 *   directory, which is seen across namespaces of one kernel. That file stays behind after a kill; the next process to start
 *   connects to it, is refused, and replaces it.
 * - macOS and the BSDs: `open` with O_EXLOCK | O_NONBLOCK on `.lock`, which is `flock` in the same call.
 * - Windows: a named pipe, of which libuv only ever makes the first instance.
 *
 * Limits. Two machines that share a directory over a network file system are not kept apart; Millrace wants a local
 * disk. Two containers that both take over the same stale `.lock` within the same millisecond are kept apart, because each
 * renames the file to a unique name and then checks which file it renamed. A third container starting at that same moment could
 * still get the lock. On a file system without sockets (exFAT, some FUSE ones) only abstract names protect. Any local user can
 * bind the abstract name first and so keep a broker from starting; that harms no data.
 */
import { createHash, randomUUID } from 'node:crypto'
import * as fs from 'node:fs/promises'
import { constants } from 'node:fs'
import { connect, createServer, type Server } from 'node:net'
import { hostname } from 'node:os'
import { FileError } from '../files.ts'
import { errnoOf } from './file-errors.ts'

const LOCK_NAME = '.lock'
/**
 * How long to wait for the process that holds the lock to identify itself. It responds from its event loop, which may be busy,
 * and the identity is needed only for an error message.
 */
const HOLDER_ANSWER_MS = 500
const HOLDER_TEXT_MAX = 200
/** The longest socket path: `sun_path` holds 108 bytes, including the terminating zero. */
const SOCKET_PATH_BYTES_MAX = 107
/** From `<fcntl.h>` of macOS and the BSDs; Node does not name it. */
const O_EXLOCK = 0x20

export interface DirectoryLock {
  /** Releases the lock. Calling it twice is harmless. */
  release(): Promise<void>
}

/**
 * @throws {FileError} `FILE_LOCKED` if a live process holds the lock. @throws Other errors as the system
 *   gives them.
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const stat = await fs.stat(directory, { bigint: true })
  if (!stat.isDirectory())
    throw new FileError('FILE_NOT_FOUND', `Cannot lock ${directory}: not a directory`, directory)
  switch (process.platform) {
    case 'linux': {
      const name = `\0millrace-lock-${stat.dev}-${stat.ino}`
      const server = await listen(name, directory)
      try {
        const file = await takeSocketFile(directory)
        return once(async () => {
          await file.release()
          await closeServer(server)
        })
      } catch (error) {
        await closeServer(server)
        throw error
      }
    }
    case 'win32': {
      const server = await listen(`\\\\.\\pipe\\millrace-lock-${await digestOf(directory)}`, directory)
      return once(() => closeServer(server))
    }
    default:
      return lockByOpening(directory)
  }
}

/** A hash of the directory's real path, which is the same for every spelling of that path. */
async function digestOf(directory: string): Promise<string> {
  const real = (await fs.realpath(directory)).toLowerCase()
  return createHash('sha256').update(real).digest('hex')
}

async function lockByOpening(directory: string): Promise<DirectoryLock> {
  const path = `${directory}/${LOCK_NAME}`
  try {
    const handle = await fs.open(
      path,
      constants.O_RDWR | constants.O_CREAT | constants.O_NONBLOCK | O_EXLOCK,
      0o600,
    )
    await handle.truncate(0)
    await handle.write(describeSelf(), 0)
    return once(() => handle.close())
  } catch (error) {
    if (errnoOf(error) !== 'EAGAIN') throw error
    const holder = await fs.readFile(path, 'utf8').catch(() => '')
    throw locked(directory, holder)
  }
}

/** Binds `.lock` in the directory, and replaces a stale one that a dead process has left. */
async function takeSocketFile(directory: string): Promise<DirectoryLock> {
  const path = `${directory}/${LOCK_NAME}`
  const ownPath = `${path}-${randomUUID()}`
  const holder = await openForSocket(directory)
  let server: Server | null = null
  try {
    const found = await inodeOf(path)
    if (found !== null) {
      const answer = await askHolder(`${holder.path}/${LOCK_NAME}`)
      if (answer !== null) throw locked(directory, answer)
      await moveAside(path, ownPath, found, directory)
    }
    try {
      server = await listen(`${holder.path}/${ownPath.slice(directory.length + 1)}`, directory)
    } catch (error) {
      if (!(await hasNoSockets(error, ownPath))) throw error
      await fs.rm(ownPath, { force: true })
      // The file system does not support socket files, so lock an abstract socket that is named after a hash of the path. A name
      // based on the inode is not enough: such a file system may ignore case, and report a different inode for each spelling.
      const named = await listen(`\0millrace-lock-${await digestOf(directory)}`, directory)
      return once(() => closeServer(named))
    }
    const ownInode = await inodeOf(ownPath)
    // `link` fails if the name exists, so only one of two racing processes gets the lock.
    await fs.link(ownPath, path).catch((error: unknown) => {
      throw errnoOf(error) === 'EEXIST' ? locked(directory, '') : error
    })
    await fs.unlink(ownPath)
    const bound = server
    return once(async () => {
      if ((await inodeOf(path)) === ownInode) await fs.rm(path, { force: true })
      await closeServer(bound)
    })
  } catch (error) {
    if (server !== null) await closeServer(server)
    await fs.rm(ownPath, { force: true })
    throw error
  } finally {
    await holder.close()
  }
}

/** Removes a stale lock file, provided that `path` still has the inode that was found to be stale. */
async function moveAside(path: string, ownPath: string, found: bigint, directory: string): Promise<void> {
  const asidePath = `${ownPath}-stale`
  try {
    await fs.rename(path, asidePath)
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return
    throw error
  }
  if ((await inodeOf(asidePath)) === found) {
    await fs.unlink(asidePath)
    return
  }
  // Another starting process was faster, and this is its live socket, so put it back.
  await fs.link(asidePath, path).catch(() => undefined)
  await fs.unlink(asidePath)
  throw locked(directory, '')
}

/**
 * Returns a path to the directory that is short enough for a socket address. For a long path, it opens the directory and uses
 * `/proc/self/fd`.
 */
async function openForSocket(directory: string): Promise<{ readonly path: string; close(): Promise<void> }> {
  const longest = `${directory}/${LOCK_NAME}-00000000-0000-0000-0000-000000000000`
  if (Buffer.byteLength(longest) <= SOCKET_PATH_BYTES_MAX) {
    return { path: directory, close: () => Promise.resolve() }
  }
  const handle = await fs.open(directory, constants.O_RDONLY)
  return { path: `/proc/self/fd/${handle.fd}`, close: () => handle.close() }
}

/** Whether a bind error means that the file system does not support sockets. @param path - The socket that could not be bound. */
async function hasNoSockets(error: unknown, path: string): Promise<boolean> {
  // A FUSE driver such as that of exFAT creates a regular file instead, and Linux then reports EIO. A failed disk creates none.
  if (errnoOf(error) === 'EIO') return (await fs.lstat(path).catch(() => null))?.isFile() === true
  return ['EPERM', 'EOPNOTSUPP', 'ENOTSUP', 'ENOSYS', 'EINVAL'].includes(errnoOf(error))
}

async function inodeOf(path: string): Promise<bigint | null> {
  try {
    return (await fs.lstat(path, { bigint: true })).ino
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return null
    throw error
  }
}

/** Binds a socket that sends this process's identity to each connection. It does not keep the process alive. */
async function listen(name: string, directory: string): Promise<Server> {
  const server = createServer((socket) => {
    socket.on('error', () => undefined) // The peer has disconnected, so nothing needs to be sent.
    socket.end(describeSelf())
    socket.unref()
  })
  server.unref()
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject)
      server.listen({ path: name, exclusive: true }, resolve)
    })
  } catch (error) {
    if (errnoOf(error) !== 'EADDRINUSE') throw error
    throw locked(directory, (await askHolder(name)) ?? '')
  }
  server.on('error', () => undefined) // Ignore a failed accept: the lock stays held, and only one process fails to learn who holds it.
  return server
}

/**
 * The holder's description of itself, or null if no process listens. The text is empty if the holder listens
 * but does not respond.
 */
function askHolder(name: string): Promise<string | null> {
  return new Promise((resolve) => {
    let text = ''
    const socket = connect({ path: name })
    const finish = (answer: string | null) => {
      clearTimeout(timer)
      socket.destroy()
      resolve(answer)
    }
    const timer = setTimeout(() => finish(text), HOLDER_ANSWER_MS)
    socket.setEncoding('utf8')
    socket.on('data', (chunk: string) => {
      text = (text + chunk).slice(0, HOLDER_TEXT_MAX)
    })
    socket.on('end', () => finish(text))
    socket.on('error', (error) => {
      // Only these errors mean that no process listens. Any other, such as a denied connection or a full
      // backlog, means a live holder.
      finish(['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(errnoOf(error)) ? null : text)
    })
  })
}

function describeSelf(): string {
  return `process ${process.pid} on ${hostname()}`
}

function locked(directory: string, holder: string): FileError {
  // Sanitize the text, which comes from a socket or file that other processes can write.
  const plain = holder.replace(/[^\x20-\x7e]/g, '?').slice(0, HOLDER_TEXT_MAX)
  const who = plain === '' ? 'another process holds it' : `${plain} holds it`
  return new FileError('FILE_LOCKED', `Cannot lock ${directory}: ${who}`, directory)
}

function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()))
}

function once(release: () => Promise<void>): DirectoryLock {
  let released: Promise<void> | null = null
  return {
    release: () => {
      released ??= release()
      return released
    },
  }
}
