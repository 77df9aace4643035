/** Every failure has a sentence, an exit code, and where it helps, what to do next. */
import { describe, expect, it } from 'vitest'
import { CommandError, describeError } from '../../cli/errors.ts'
import { EXIT } from '../../cli/exit-codes.ts'
import { nearestName } from '../../cli/nearest.ts'
import { FILE_BUSY_HINT } from '../../src/env/files.ts'
import { runCommand } from '../support/run-command.ts'

class CodedError extends Error {
  readonly code: string

  constructor(code: string, message = 'Cannot do it: reasons') {
    super(message)
    this.code = code
  }
}

it.each([
  ['consume --topic orders', 'millrace consume --help'],
  ['tail orders -f', 'millrace tail --help'],
  ['topic list --topic orders', 'millrace topic list --help'],
])('names the help of the command in `%s`', async (line, advice) => {
  const { code, err } = await runCommand(line.split(' '))
  expect([code, err]).toEqual([EXIT.usage, expect.stringContaining(advice)])
})

describe('describeError()', () => {
  it.each([
    ['CLIENT_CANNOT_CONNECT', 'Cannot reach any of a:1: a request timed out', '/readyz'],
    ['CLIENT_CANNOT_CONNECT', 'Cannot reach any of a:1: connection refused', 'millrace start'],
    ['LOG_CORRUPT', 'Cannot open the log /d/__cluster_metadata-0: bad CRC', 'quorum recover'],
    ['LOG_CORRUPT', 'Cannot open the log /d/orders-0: bad CRC', 'millrace verify'],
    [
      'QUORUM_STATE_CORRUPT',
      'Cannot read /d/__cluster_metadata-0/quorum-state: it is not JSON',
      'quorum recover',
    ],
  ])('advises by the cause of %s: %s', (code, message, advice) => {
    expect(describeError(new CodedError(code, message)).advice).toContain(advice)
  })

  it('does not blame the disk for a file that another program has open', () => {
    const cause = new CodedError('FILE_NO_ACCESS', `Cannot rename a.tmp: EPERM: ${FILE_BUSY_HINT}`)
    const { advice, exitCode } = describeError(
      Object.assign(new CodedError('LOG_DIRECTORY_FAILED'), { cause }),
    )
    expect([advice, exitCode]).toEqual([expect.stringContaining('virus scans'), EXIT.failed])
  })

  it('does not blame the TLS flags for a certificate that lacks the address', () => {
    const message = 'Cannot reach any of a:1: the certificate is for another host name (IP: 10.0.0.1)'
    const cause = new CodedError('NETWORK_TLS_FAILED', message)
    const error = Object.assign(new CodedError('CLIENT_CANNOT_CONNECT', message), { cause })
    expect(describeError(error).advice).toContain("to the broker's certificate")
  })

  it('does not advise asking for permission if the broker has no authorizer', () => {
    const error = new CodedError('SECURITY_DISABLED', 'Set authorizer.class.name')
    expect(describeError(error)).toMatchObject({ advice: null, exitCode: EXIT.notAuthorised })
  })

  it('does not blame the disk for a feature level of a newer release', () => {
    const cause = new CodedError('METADATA_RECORD_INVALID', 'the level is 6. Run a newer release')
    const error = Object.assign(new CodedError('QUORUM_FAILED', 'Metadata quorum stopped'), { cause })
    expect(describeError(error)).toMatchObject({
      message: cause.message,
      advice: null,
      exitCode: EXIT.failed,
    })
  })

  it('keeps the message of a known error', () => {
    const error = Object.assign(new Error('Cannot lock /data: process 7 on here holds it'), {
      code: 'FILE_LOCKED',
    })
    expect(describeError(error).message).toBe('Cannot lock /data: process 7 on here holds it')
  })

  it.each([
    ['CLIENT_CANNOT_CONNECT', EXIT.cannotConnect],
    ['CLIENT_DISCONNECTED', EXIT.cannotConnect],
    ['CLIENT_BAD_ARGUMENT', EXIT.usage],
    ['UNKNOWN_TOPIC_OR_PARTITION', EXIT.notFound],
    ['TOPIC_AUTHORIZATION_FAILED', EXIT.notAuthorised],
    ['CLUSTER_AUTHORIZATION_FAILED', EXIT.notAuthorised],
    ['SASL_AUTHENTICATION_FAILED', EXIT.notAuthorised],
    ['INVALID_TOPIC_EXCEPTION', EXIT.usage],
    ['CONFIG_UNKNOWN', EXIT.usage],
    ['FILE_LOCKED', EXIT.failed],
    ['FILE_NO_ACCESS', EXIT.notAuthorised],
    ['FILE_NOT_FOUND', EXIT.notFound],
    ['NETWORK_ADDRESS_IN_USE', EXIT.failed],
    ['LOG_DIRECTORY_MISMATCH', EXIT.failed],
    ['QUORUM_STATE_CORRUPT', EXIT.failed],
    ['EACCES', EXIT.notAuthorised],
  ])('answers %s with exit code %d and no stack', (code, exitCode) => {
    expect(describeError(new CodedError(code))).toMatchObject({ exitCode, stack: null })
  })

  it('tells what to do when no broker is there', () => {
    expect(describeError(new CodedError('CLIENT_CANNOT_CONNECT')).advice).toContain('millrace start')
  })

  it('owns up to what it does not know, with the stack for a report', () => {
    const described = describeError(new TypeError('x is not a function'))
    expect(described.message).toBe('x is not a function (this is a bug in Millrace)')
    expect(described.stack).toContain('errors.test.ts')
    expect(described.exitCode).toBe(EXIT.failed)
  })

  it('passes on what a command says itself', () => {
    const error = new CommandError(EXIT.notFound, 'Cannot find it', 'Look elsewhere')
    expect(describeError(error)).toEqual({
      message: 'Cannot find it',
      advice: 'Look elsewhere',
      exitCode: EXIT.notFound,
      stack: null,
    })
  })
})

describe('nearestName()', () => {
  it('finds what was meant, swapped letters included, and nothing when nothing is near', () => {
    expect(nearestName('evnets', ['orders', 'events'])).toBe('events')
    expect(nearestName('EVENTS', ['events'])).toBe('events')
    expect(nearestName('zzzzzz', ['orders', 'events'])).toBeNull()
    expect(nearestName('x'.repeat(10_000), ['events'])).toBeNull()
  })
})

it('prints each invalid setting on its own line', async () => {
  const { err } = await runCommand(['config', 'explain', '--set', 'node.id=x', '--set', 'num.partitions=y'])
  expect(err.match(/^error: /gm)).toHaveLength(2)
})
