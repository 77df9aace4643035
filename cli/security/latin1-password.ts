/**
 * Compatibility for password files in ISO 8859-1. Release 0.1.0 read such a file as UTF-8, so a password that it set from the file
 * has U+FFFD in place of each non-ASCII character.
 */
import { isUtf8 } from 'node:buffer'
import { readFile, stat } from 'node:fs/promises'
import type { ClientOptions } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { codeOf } from '../errors.ts'

type Connection = ClientOptions & { readonly connectTimeoutMs: number }

/** Returns the connection with the password decoded as release 0.1.0 did, if the brokers accept only that version. */
export async function withAcceptedPassword<T extends Connection>(
  { err }: Context,
  connection: T,
  passwordFile: string,
): Promise<T> {
  const { sasl } = connection
  if (sasl === undefined || !('password' in sasl) || !/[\x80-\xff]/.test(sasl.password)) return connection
  // A pipe cannot be read again to check its encoding, so assume that it may have been ISO 8859-1.
  const bytes = (await stat(passwordFile)).isFile() ? await readFile(passwordFile) : null
  if (bytes !== null && (isUtf8(bytes) || bytes.includes(0))) return connection
  if (!(await isRejected(connection))) return connection
  const password = Buffer.from(sasl.password, 'latin1').toString('utf8')
  const earlier = { ...connection, sasl: { ...sasl, password } }
  if (await isRejected(earlier)) return connection
  await err.note(
    `The password was set from a file that is not UTF-8, and lost its special characters. Set it again`,
  )
  return earlier
}

async function isRejected(connection: Connection): Promise<boolean> {
  const { Client, silentLogger } = await import('../../src/index.ts')
  const bootstrapTimeoutMs = connection.connectTimeoutMs
  const client = new Client({
    ...connection,
    bootstrapTimeoutMs,
    logger: silentLogger,
    clientId: 'millrace-cli',
  })
  try {
    await client.admin().describeCluster()
    return false
  } catch (error) {
    // The command itself reports any other failure.
    return codeOf(error) === 'SASL_AUTHENTICATION_FAILED'
  } finally {
    await client.close()
  }
}
