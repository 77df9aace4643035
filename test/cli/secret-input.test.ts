/** Password files as editors and shells save them. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { readPasswordFromStdin, readSecretFile } from '../../cli/security/secret-input.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const PASSWORD = ' s3crét '
const utf16 = (text) => Buffer.from(text, 'utf16le')
const fromStdin = (bytes) => readPasswordFromStdin({ input: Readable.from([bytes]) })

it.each([
  ['a blank last line', Buffer.from(`${PASSWORD}\n\n`)],
  ['a BOM, CRLF and an indented blank line', Buffer.from(`\ufeff${PASSWORD}\r\n \r\n`)],
  ['UTF-16LE', utf16(`\ufeff${PASSWORD}\r\n`)],
  ['UTF-16BE', utf16(`\ufeff${PASSWORD}\r\n`).swap16()],
])('reads a password with %s from a file and from stdin', async (_, bytes) => {
  const path = join(temporaryDirectory('secret'), 'password.txt')
  writeFileSync(path, bytes)
  expect([await readSecretFile('password', path), await fromStdin(bytes)]).toEqual([PASSWORD, PASSWORD])
})

it.each([
  ['it is empty', Buffer.from('\n\n')],
  ['line 1: it has a NUL', utf16(PASSWORD)],
  ['cannot be decoded', Buffer.from(PASSWORD, 'latin1')],
  ['cannot be decoded', utf16('\ufeffabc').subarray(0, -1)],
  ['more than one line', Buffer.from('user\npassword\n')],
])('rejects a new password: %s', (message, bytes) => expect(fromStdin(bytes)).rejects.toThrow(message))
