/** docs/reference/errors.md is generated from the comments of the error codes and the protocol's table. `npm run generate` rewrites it. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { expect, it } from 'vitest'
import { errors, type ErrorName } from '../../src/protocol/errors.ts'
import { expectPageToEndWith } from '../support/generated-page.ts'
import { REPOSITORY } from '../support/repository.ts'

/** The broker's errors that applications meet. `millrace/protocol` describes the others. */
const ADVICE: Partial<Record<ErrorName, string>> = {
  CLUSTER_AUTHORIZATION_FAILED:
    'Grant the user the [permission](../operations/authorization.md#required-permissions) on the cluster.',
  GROUP_AUTHORIZATION_FAILED:
    'Grant the user the [permission](../operations/authorization.md#required-permissions) on the group or the queue.',
  GROUP_ID_NOT_FOUND: 'Check the name. A consumer group and a queue cannot share a name.',
  GROUP_MAX_SIZE_REACHED:
    'Run fewer members, or raise the [limit](limits.md#budgets) that the message names.',
  INCONSISTENT_GROUP_PROTOCOL:
    'If the group is a queue, use `client.jobs` or another name. Otherwise give all members an `assignor` in common. See [classic groups](client-behaviour.md#classic-groups).',
  INVALID_CONFIG:
    'Correct the name or the value that the message gives. See [configuration](configuration.md).',
  INVALID_RECORD:
    'Correct the record as the message says; a compacted topic, for example, needs a key. A [failed condition](../applications/conditional-append.md) has this code too.',
  INVALID_REPLICATION_FACTOR: 'Request fewer replicas, or start more brokers.',
  INVALID_TOPIC_EXCEPTION:
    'Use a name of at most 249 ASCII letters, digits, dots, underscores and hyphens. Do not write to internal topics.',
  KAFKA_STORAGE_ERROR:
    'Check the broker for a [full](../operations/recovery.md#full-disk) or [failed](../operations/recovery.md#io-errors) disk, and for [too many producers](limits.md#producers).',
  LEADER_NOT_AVAILABLE:
    'Wait for the election. If the error persists, [start the brokers that have the replicas](../operations/recovery.md#loss-of-all-replicas).',
  MESSAGE_TOO_LARGE: "Send smaller records, compress them, or raise the topic's `max.message.bytes`.",
  NON_EMPTY_GROUP: "Stop the group's members, and repeat the call.",
  NOT_ENOUGH_REPLICAS: 'Start the brokers that `millrace topic describe` shows out of sync.',
  OFFSET_OUT_OF_RANGE:
    "Usually retention has deleted unread records. Call `seek`, run `millrace group seek`, or set the consumer's `onOutOfRange`. Raise the topic's retention if consumers fall that far behind.",
  POLICY_VIOLATION:
    'Split the request, or raise the [limit](limits.md) that the message names. From a schema registry, the code means a conflict such as an [incompatible schema](../applications/schemas.md#compatibility).',
  PRODUCER_FENCED: 'Close this producer. Give each running instance its own `transactionalId`.',
  SASL_AUTHENTICATION_FAILED:
    "Check the mechanism and the password or token. The broker's `audit.login_failed` line has the [reason](../operations/authentication.md#failures).",
  TOPIC_ALREADY_EXISTS: 'Pass `ifNotExists: true` to `createTopics` if an existing topic is acceptable.',
  TOPIC_AUTHORIZATION_FAILED:
    'Grant the user the [permission](../operations/authorization.md#required-permissions) on the topic. The [audit log](../operations/authorization.md#audit-log) names the denied operation.',
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED:
    'Grant the user the [permission](../operations/authorization.md#required-permissions) on the transactional ID, and create a new producer.',
  UNKNOWN_SERVER_ERROR:
    "Read the broker's [log](log-messages.md). Before you repeat a change, check whether it was made.",
  UNKNOWN_TOPIC_OR_PARTITION: 'Check the name and the partition number, or create the topic.',
}

/** A section for each member of a union of codes, from its comment: the meaning, and then a paragraph "What to do: …". */
function sectionsOf(path: string, typeName: string): string[] {
  const text = readFileSync(join(REPOSITORY, path), 'utf8')
  const { type } = ts
    .createSourceFile(path, text, ts.ScriptTarget.Latest)
    .statements.filter(ts.isTypeAliasDeclaration)
    .find(({ name }) => name.text === typeName)
  let start = type.pos
  const sections = (type as ts.UnionTypeNode).types.map((member) => {
    const code = ((member as ts.LiteralTypeNode).literal as ts.StringLiteral).text
    const comment = /\/\*\*(.*)\*\//s.exec(text.slice(start, member.pos))?.[1] ?? ''
    start = member.end
    const [meaning, advice = ''] = comment.replace(/^ *\* ?/gm, '').split('What to do:')
    expect(meaning.trim(), `the meaning of ${code} in ${path}`).not.toBe('')
    expect(advice.trim(), `"What to do:" for ${code} in ${path}`).not.toBe('')
    return section(code, meaning.trim(), advice.trim())
  })
  return sections.sort()
}

function section(code: string, meaning: string, advice: string): string {
  return `### \`${code}\`\n\n${meaning}\n\n${advice}`
}

it('docs/reference/errors.md gives the meaning of every code, and what to do', async () => {
  const ofBroker = errors.filter(({ name }) => name !== 'NONE').sort((a, b) => (a.name < b.name ? -1 : 1))
  const paragraphs = [
    '## Codes of the client',
    ...sectionsOf('src/client/client-error.ts', 'ClientErrorCode'),
    '## Codes of keys, leases and locks',
    'These are the codes of a `CoordinationError`. Invalid arguments, denials and reads that time out are a `ClientError` instead.',
    ...sectionsOf('src/client/keys/coordination-error.ts', 'CoordinationErrorCode'),
    '## Codes of a broker',
    "A broker's error becomes a `ClientError` whose `code` is Kafka's name for it. The message has the broker's explanation.\n" +
      'Producers and consumers retry most retriable errors by themselves, so you may meet one only as the `cause` of a timeout, or in the log.\n' +
      'These are the errors that applications commonly meet; only those that are marked so are retriable. For any code,\n' +
      '[`errorByName`](../api/protocol/README.md#errorbyname) of `millrace/protocol` gives its number, its meaning and whether it is retriable.',
    ...ofBroker
      .filter(({ name }) => name in ADVICE)
      .map(({ name, retriable, description }) =>
        section(name, `${description}.${retriable ? ' It is retriable.' : ''}`, ADVICE[name]),
      ),
    '## Codes of the network',
    'These are the codes of a `NetworkError`. The client gives one as a `cause` of `CLIENT_CANNOT_CONNECT`.',
    ...sectionsOf('src/env/network.ts', 'NetworkErrorCode'),
  ]
  await expectPageToEndWith('docs/reference/errors.md', paragraphs, process.env['UPDATE_DOCS'] === '1')
})
