/** What a test may need of the operating system. */
import { networkInterfaces } from 'node:os'

export const HAS_IPV6_LOOPBACK = Object.values(networkInterfaces()).some((addresses) =>
  addresses?.some(({ address }) => address === '::1'),
)

export const IS_LINUX = process.platform === 'linux'
/** Windows has no file modes, no `sh` and no signal that a process can handle. It also cannot move a directory with an open file. */
export const IS_POSIX = process.platform !== 'win32'
/** Set by test/systems/wine.sh. A test may be skipped for it only because of a difference that docs/development/test-suites.md lists. */
export const IS_WINE = process.env.UNDER_WINE !== undefined
