/** The ACLs that docs/operations/console.md gives a viewer. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startBroker } from '../../src/testing.ts'
import { findSamples } from '../support/markdown.ts'
import { REPOSITORY } from '../support/repository.ts'
import { runCommand } from '../support/run-command.ts'

it('let it read every topic, and no key', async () => {
  await using broker = await startBroker({
    settings: {
      'listener.security.protocol.map': 'any:SASL_PLAINTEXT,in-process:SASL_PLAINTEXT',
      'sasl.bootstrap.users': 'admin="password" viewer="password"',
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:admin',
    },
  })
  const as = (user, line, input = '') =>
    runCommand([...line.split(' '), '-b', broker.bootstrap, '--username', user], input, {
      MILLRACE_PASSWORD: 'password',
    })
  const recipe = findSamples(readFileSync(join(REPOSITORY, 'docs/operations/console.md'), 'utf8'))
    .flatMap(({ text }) => text.match(/(?<=^millrace )acl add --user viewer.*/gm) ?? [])
    .map((line) => line.replaceAll("'", ''))
  for (const line of ['topic create orders', 'kv put shop/token hunter2', ...recipe])
    expect(await as('admin', line), line).toMatchObject({ code: 0 })
  await as('admin', 'produce orders', 'pens\n')

  expect((await as('viewer', 'consume orders --exit-at-end')).out).toBe('pens\n')
  for (const line of ['kv get shop/token', 'kv list', 'consume __millrace_keys --exit-at-end']) {
    expect((await as('admin', line)).out, line).toMatch(/hunter2|shop\/token/)
    expect((await as('viewer', line)).out, line).not.toMatch(/hunter2|shop\/token/)
  }
})
