/**
 * The exit codes of the process. Scripts rely on these numbers: they are part of the command's interface and
 * listed in docs/reference/cli.md.
 */

export const EXIT = {
  ok: 0,
  /** The operation failed: for example, a record was rejected, a file is corrupt or a port is in use. */
  failed: 1,
  /** The command line, a setting or a name is invalid, so the same call can never succeed. */
  usage: 2,
  /** No broker could be reached. */
  cannotConnect: 3,
  /** The broker or the operating system denied permission. */
  notAuthorised: 4,
  /** The topic, partition, file or directory does not exist. */
  notFound: 5,
  /** A broker's disk failed, and the page cache must be dropped before the broker starts again. */
  unsafeRestart: 6,
  /** Ctrl-C interrupted the command. As in shells, the code is 128 plus the number of SIGINT. */
  interrupted: 130,
} as const

export type ExitCode = (typeof EXIT)[keyof typeof EXIT]
