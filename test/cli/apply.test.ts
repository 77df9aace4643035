/** `millrace apply` against a broker with TLS, SASL and ACLs. */
import { readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { parse } from 'yaml'
import { readAtMost } from '../../cli/read-at-most.ts'
import { ZERO_UUID } from '../../src/bytes/uuid.ts'
import { Client, silentLogger } from '../../src/index.ts'
import { MirrorState, NEW_MIRRORED_PARTITION } from '../../src/protocol/messages/mirrors.ts'
import { startBroker } from '../../src/testing.ts'
import { requestsOf } from '../../src/transfer/cluster-queries.ts'
import { KINDS } from '../../src/transfer/state/kinds.ts'
import { findSamples } from '../support/markdown.ts'
import { runCommand } from '../support/run-command.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const [{ text: SAMPLE }, { text: DIFFERENCE }] = findSamples(
  readFileSync(join(import.meta.dirname, '../../docs/operations/apply.md'), 'utf8'),
)
let broker, admin, directory

beforeEach(async () => {
  directory = temporaryDirectory('apply')
  broker = await startBroker({ secure: true })
  admin = broker.client({ logger: silentLogger }).admin()
  writeFileSync(join(directory, 'ca'), broker.security.ca)
})
afterEach(() => broker.close())

function apply(
  content,
  flags = '',
  { username = 'admin', password = broker.security.password, ...variables } = {},
) {
  writeFileSync(join(directory, 'cluster.yaml'), content)
  const connection = ['-b', broker.bootstrap, '--tls-ca', join(directory, 'ca'), '--username', username]
  return runCommand(
    ['apply', '-f', join(directory, 'cluster.yaml'), ...connection, ...flags.split(' ').filter(Boolean)],
    '',
    {
      XDG_CONFIG_HOME: directory,
      MILLRACE_PASSWORD: password,
      SHOP_PASSWORD: 'river',
      MANGLED: 'caf\ufffd',
      ...variables,
    },
  )
}

async function changes(content, flags = '', variables = {}) {
  const { code, out, err } = await apply(content, `${flags} -o json`, variables)
  expect(code, err).toBe(0)
  return JSON.parse(out).map((row) => Object.values(row).join(' '))
}

/** Applies a file twice. @returns The changes of the first run. */
async function settle(content, flags = '', variables = {}) {
  const planned = await changes(content, `${flags} --dry-run`, variables)
  expect(await changes(content, flags, variables)).toEqual(planned)
  const before = await state()
  expect(await changes(content, flags, variables)).toEqual([])
  expect(await state()).toEqual(before)
  return planned
}

async function state() {
  const client = broker.client({ logger: silentLogger })
  const topics = await admin.listTopics()
  const kinds = KINDS.filter(({ name }) => ['users', 'acls', 'quotas', 'group-configs'].includes(name))
  return [
    topics,
    await Promise.all(topics.map(({ name }) => configsOf(name))),
    await Promise.all(kinds.map((kind) => kind.list(client, {}))),
  ]
}

async function configsOf(name) {
  const [{ configs }] = await admin.describeConfigs([{ type: 'topic', name }])
  return Object.fromEntries(
    configs.filter(({ source }) => source === 'topic').map((one) => [one.name, one.value]),
  )
}

async function logsIn(username, password) {
  const sasl = { mechanism: 'SCRAM-SHA-512', username, password }
  const client = new Client({
    bootstrap: broker.bootstrap,
    tls: { ca: broker.security.ca },
    sasl,
    logger: silentLogger,
  })
  return client
    .connect()
    .then(
      () => true,
      () => false,
    )
    .finally(() => client.close())
}

it("shows and makes the manual's changes, once", async () => {
  const before = await state()
  const { out } = await apply(SAMPLE, '--dry-run -o table')
  expect([out.trim(), await state()]).toEqual([DIFFERENCE.trim(), before])
  await settle(SAMPLE)
  expect(await logsIn('shop', 'river')).toBe(true)
  expect(await configsOf('orders')).toEqual({ 'retention.ms': '1209600000' })
  expect(await admin.describeQueues(['emails'])).toMatchObject([
    { settings: { deliveryLimit: 5, deadLetterTopic: 'emails-dead-letters' }, partitions: [{}, {}, {}] },
  ])
  expect(await admin.describeQuotas()).toMatchObject([{ user: 'shop', producerByteRate: 10_485_760 }])
})

it('reads the same from every form of the file', async () => {
  const expected = await changes(SAMPLE, '--dry-run')
  const json = JSON.stringify(parse(SAMPLE), null, '\t')
  for (const content of [
    ...[SAMPLE, json].flatMap((text) => [
      `\uFEFF${text}`,
      ...['\r\n', '\r', '\r\r\n'].map((end) => text.replaceAll('\n', end)),
      Buffer.from(`\uFEFF${text}`, 'utf16le'),
      Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
    ]),
    `---\n${SAMPLE.replace('1209600000', '1.2096e+09')}`,
    `x-wide: &wide { partitions: 6 }\n${SAMPLE.replace('partitions: 6', '<<: *wide')}`,
  ])
    expect(await changes(content, '--dry-run')).toEqual(expected)
})

it('changes what differs, in any spelling, and leaves the rest', async () => {
  await settle(SAMPLE)
  await admin.alterConfigs([{ type: 'topic', name: 'orders', set: { 'segment.ms': 1000 } }])
  await admin.alterQuotas({ user: 'shop' }, { consumerByteRate: 5 })
  writeFileSync(join(directory, 'secret'), '\uFEFFstone \r\n')
  const next = SAMPLE.replace('partitions: 6', 'partitions: 8')
    .replace(
      '1209600000',
      '9223372036854775807\n      min.cleanable.dirty.ratio: "0.10"\n      preallocate: "TRUE"',
    )
    .replace('deliveryLimit: 5', 'deliveryLimit: 6\n    deadLetterTopic: failed')
    .replace('passwordEnv: SHOP_PASSWORD', 'passwordFile: secret')
    .replace('10485760', '7')
  expect(await settle(next)).toEqual([
    'change topic orders partitions: 6 -> 8',
    'change topic orders retention.ms: 1209600000 -> 9223372036854775807',
    'change topic orders min.cleanable.dirty.ratio: 0.5 -> 0.10',
    'change topic orders preallocate: false -> TRUE',
    'change queue emails deliveryLimit: 5 -> 6',
    'change queue emails deadLetterTopic: emails-dead-letters -> failed',
    'create topic failed dead letters of queue emails',
    'change quota user "shop" producerByteRate=10485760, consumerByteRate=5 -> producerByteRate=7, consumerByteRate=5',
    'change user shop password',
  ])
  expect([await logsIn('shop', 'river'), await logsIn('shop', 'stone ')]).toEqual([false, true])
  expect(await configsOf('orders')).toMatchObject({ 'segment.ms': '1000' })
})

it('lets queues share a declared topic and a dead-letter topic', async () => {
  await admin.createTopics([{ name: 't' }])
  const made = await settle(
    'topics: [{ name: t }]\nqueues: [{ name: a, topic: t, deadLetterTopic: d }, { name: b, topic: t, deadLetterTopic: d }]',
  )
  expect(made.filter((line) => line.startsWith('create topic d '))).toHaveLength(1)
  expect(await configsOf('t')).toMatchObject({ 'retention.share.groups': 'a,b' })
})

it.each([
  ['retention.ms: 1000', {}],
  ['retention.ms: null', { 'retention.ms': -1 }],
  ['retention.bytes: 1000000', {}],
  ['cleanup.policy: compact', {}],
  ['cleanup.policy: [compact, delete]', { 'cleanup.policy': 'compact' }],
  ['delete.retention.ms: 1', { 'cleanup.policy': 'compact' }],
  ['retention.share.groups: a', { 'retention.share.groups': 'a,b' }],
  ['segment.ms: 5000', { 'retention.ms': -1 }, '--prune'],
])('needs a flag for %s after %j', async (line, configs, flags = '') => {
  await admin.createTopics([{ name: 't', configs }])
  const content = `topics:\n  - name: first\n  - name: t\n    configs:\n      ${line}\n`
  const before = await state()
  for (const more of ['', '--dry-run'])
    expect(await apply(content, `${flags} ${more}`)).toMatchObject({
      code: 2,
      err: expect.stringMatching(
        new RegExp(`line ${flags ? 3 : 5}: topic t would delete records sooner[^]*--shorten-retention`),
      ),
    })
  expect(await state()).toEqual(before)
  expect(await settle(content, `${flags} --shorten-retention`)).not.toEqual([])
})

it('keeps dead letters in a topic that the file declares, and takes null as the default of a queue', async () => {
  const file = (window) =>
    `topics: [{ name: q-dead-letters, partitions: 3 }]\nqueues: [{ name: q, topicConfigs: { deduplication.window.ms: ${window} } }]`
  await settle(file(600_000))
  expect(await settle(file(null), '--prune')).toEqual([expect.stringContaining('600000 -> 900000')])
  expect(await configsOf('q-dead-letters')).toMatchObject({ 'retention.ms': '-1' })
})

it('adds partitions before the window of IDs begins, and after it ends', async () => {
  const file = (partitions, window) =>
    `queues: [{ name: q, partitions: ${partitions}, deduplicationWindowMs: ${window} }]`
  await settle(file(1, 60_000))
  expect((await apply(file(2, 60_000))).err).toContain('line 1: Cannot add partitions')
  await settle(file(2, 0))
  await settle(file(3, 60_000))
  expect((await admin.describeQueues(['q']))[0].partitions).toHaveLength(3)
})

it('changes nothing for a file that would stop halfway, or that the cluster would undo', async () => {
  const rights = `
users: [{ name: shop, passwordEnv: SHOP_PASSWORD }]
acls:
  - { user: shop, topic: '*', operations: all }
  - { user: shop, group: '*', operations: [describe, describe-configs, alter-configs] }`
  await settle(`queues: [{ name: q }]\ntopics: [{ name: copy }]${rights}`)
  const { topicId } = (await admin.listTopics()).find(({ name }) => name === 'copy')
  const link = {
    ...{
      topicId,
      state: MirrorState.FOLLOWING,
      version: -1,
      generation: -1,
      enteredMs: 0,
      term: 0,
      cutMs: -1,
    },
    ...{ mirror: 'm', clusterIds: ['source'], sourceTopicId: topicId, successorTopicId: ZERO_UUID },
    ...{ isConsistent: false, partitions: [NEW_MIRRORED_PARTITION] },
  }
  const linked = await requestsOf(broker.client()).ask('ManageMirrors', '', {}, () => ({ changes: [link] }))
  expect(linked.errorMessage).toBeNull()
  const before = await state()
  for (const [content, message, login] of [
    ['queues: [{ name: n, topicConfigs: { retention.share.groups: q } }]', 'leaves out queue n'],
    ['queues: [{ name: q, topic: other }]', 'queue q has the topic q, not other'],
    ['topics: [{ name: x_y-dead-letters }]\nqueues: [{ name: x.y }]', 'differ only in dots'],
    ['queues: [{ name: r }]', 'needs READ on its group', { username: 'shop', password: 'river' }],
    ['topics: [{ name: copy, partitions: 2 }]', "is a mirror's copy"],
    ['queues: [{ name: copy }]', "is a mirror's copy"],
  ])
    expect((await apply(content, '', login)).err).toContain(message)
  expect(await state()).toEqual(before)
})

it.each(['*', '!', '|', '>'])('does not print a password that begins with %s', async (mark) => {
  const { code, err } = await apply(`users:\n  - name: shop\n    password: ${mark}Hunter2\n`)
  expect([code, err.includes('line 3'), err.includes('unter2')]).toEqual([2, true, false])
})

describe('--prune', () => {
  it('removes from the lists that the file has, but no topic, no queue and no super user', async () => {
    await settle(SAMPLE)
    const lists = 'topics: [{ name: emails }]\nusers: []\nacls: []\nquotas: []'
    expect(await settle(lists)).toEqual([])
    expect(await settle('topics: [{ name: emails }]', '--prune')).toEqual([])
    expect(await settle(lists, '--prune')).toEqual([
      'remove quota user "shop" producerByteRate=10485760',
      'remove user shop password',
      'remove acl User:shop ALLOW WRITE on TOPIC emails',
      'remove acl User:shop ALLOW WRITE on TOPIC orders',
    ])
    expect(await admin.listTopics()).toHaveLength(3)
    expect([await logsIn('shop', 'river'), await logsIn('admin', broker.security.password)]).toEqual([
      false,
      true,
    ])
  })

  it('keeps the user that runs it, and its rights', async () => {
    await settle(
      'users: [{ name: shop, passwordEnv: SHOP_PASSWORD }]\nacls: [{ user: shop, cluster: true, operations: all }]',
    )
    expect(await settle('users: []\nacls: []', '--prune', { username: 'shop', password: 'river' })).toEqual(
      [],
    )
  })
})

it('changes nothing for a bad file, and names its line', async () => {
  await admin.createTopics([{ name: 'old', partitions: 2, configs: { 'cleanup.policy': 'compact' } }])
  const before = await state()
  for (const [text, line, cause, code = 2] of [
    ['  - name: a\n   partitions: 1', 4, ''],
    ['  - name: a\n    partitons: 1', 4, 'did you mean partitions'],
    ['  - name: a\n    name: b', 4, 'unique'],
    ['  - name: good', 3, 'declared twice'],
    ['  - name: 007', 3, 'quotes'],
    ['  - name: a/b', 3, 'a/b'],
    ['  - name: a.b\n  - name: a_b', 4, 'dots and underscores'],
    ['  - name: __consumer_offsets', 3, 'internal'],
    ['  - name: a\n    partitions: 0', 4, 'whole number'],
    ['  - name: a\n    replicationFactor: 3', 3, 'eplication factor'],
    ['  - name: a\n    configs:\n      segment.ms: 1\n      retention.ms: soon', 6, 'retention.ms'],
    ['  - name: a\n    configs:\n      retention.sm: 1', 5, 'retention.sm'],
    ['  - name: a\n    configs:\n      retention: { ms: 1 }', 5, 'dots'],
    ['  - name: old\n    configs:\n      retention.sm: 1', 5, 'retention.sm'],
    ['  - name: old\n    partitions: 1', 4, 'none can be removed'],
    ['  - name: old\n    replicationFactor: 2', 4, 'topic reassign'],
    ['  - *absent', 3, 'alias'],
    ['```', 3, 'reserved character'],
    ['  - name: a\n    partitions: "six"', 4, 'must be a number'],
    ['  - name: a\n    partitions:\u00a06', 4, 'U+00A0'],
    ['  - name: a\n\u00a0\u00a0\u00a0\u00a0partitions: 6', 4, 'U+00A0'],
    ['  -\u00a0name: a', 3, 'U+00A0'],
    ['  - name:\u3000a', 3, 'U+3000'],
    ['  // the orders\n  - name: a', 3, '// does not start a comment'],
    ['  - name: a\n    // six\n    partitions: 6', 4, '// does not start a comment'],
    ['  - name: a\n    partitions: 6 // six', 4, '// does not start a comment'],
    ['  - { "name": "a", /* six */\n      "partitions": 6 }', 3, '/* does not start a comment'],
    ['  - { "name": "a", // six\n      "partitions": 6 }', 3, '// does not start a comment'],
    ['  - name: a # see\u00a0 // there\n    partitions: 0', 4, 'line 4: partitions must be a whole number'],
    ['---\ntopics: []', 3, 'second document'],
    ['topic: []', 3, 'did you mean topics'],
    ['acls:', 3, 'must be a list'],
    ['queues:\n  - name: old', 4, 'compact'],
    ['queues:\n  - name: q\n    deliveryLimit: 9999', 5, 'delivery.count.limit'],
    ['queues:\n  - name: q\n    delays: maybe', 5, 'delays'],
    ['queues:\n  - name: good\n    partitions: 2', 5, 'declared elsewhere'],
    ['users:\n  - name: a\n    password: hunter2', 5, 'passwordFile'],
    ['users:\n  - name: a\n    passwordEnv: UNSET', 5, 'not set'],
    ['users:\n  - name: a\n    passwordFile: absent', 5, 'Cannot read', 5],
    ['users:\n  - name: a\n    passwordEnv: MANGLED', 5, 'cannot be decoded'],
    ['users:\n  - name: a', 4, 'needs one password'],
    ['acls:\n  - { user: a, topic: "a*", operations: read }', 4, 'prefixed'],
    ['acls:\n  - user: a\n    topic: a\n    operations: [raed]', 6, 'raed'],
    ['acls:\n  - user: a\n    topic: a\n    operations: read\n    deny: yes', 7, 'true or false'],
    ['acls:\n  - { user: a, operations: read }', 4, 'resource'],
    ['quotas:\n  - { user: a }', 4, 'a limit'],
    ['quotas:\n  - { user: a, producerByteRate: -1 }', 4, 'Cannot alter quotas'],
    ['quotas:\n  - { user: a, producerByteRate: 1 }\n  - { user: a, consumerByteRate: 1 }', 5, 'twice'],
  ]) {
    const result = await apply(`topics:\r\n  - name: good\r\n${text}\n`)
    expect(result, text).toMatchObject({
      code,
      out: '',
      err: expect.stringContaining(`cluster.yaml, line ${line}: `),
    })
    expect(result.err).toContain(cause)
    expect(result.err).not.toContain('hunter2')
  }
  expect(await apply('# nothing')).toMatchObject({ code: 2, err: expect.stringContaining('empty') })
  expect(await state()).toEqual(before)
})

it('takes numbers and booleans in quotes', async () => {
  const content = (quote) => `topics: [{ name: t, partitions: ${quote}6${quote} }]
queues: [{ name: q, deliveryLimit: ${quote}3${quote}, delays: ${quote}false${quote}, deadLetterTopic: "7" }]
acls: [{ user: a, topic: t, operations: read, prefixed: ${quote}true${quote} }]
quotas: [{ user: a, producerByteRate: ${quote}1024${quote} }]`
  const unquoted = await changes(content(''), '--dry-run')
  expect(await settle(content('"'))).toEqual(unquoted)
})

it('compares retention and changes a queue without rights on the cluster or the dead letters', async () => {
  await settle(`queues: [{ name: q }]
users: [{ name: shop, passwordEnv: SHOP_PASSWORD }]
acls:
  - { user: shop, topic: q, group: q, operations: all }
  - { user: shop, topic: q-dead-letters, operations: [describe, create] }`)
  const shop = { username: 'shop', password: 'river' }
  const withRetention = (ms) =>
    `queues: [{ name: q, deliveryLimit: 3, topicConfigs: { retention.ms: ${ms} } }]`
  expect(await changes(withRetention(-1), '', shop)).toHaveLength(2)
  expect((await apply(withRetention(1000), '', shop)).err).toContain('--shorten-retention')
})

it('refuses a comment that would become part of a name', async () => {
  const { code, err } = await apply(
    'quotas:\n  - user: a // the shop\n    producerByteRate: 1',
    '--check-file',
  )
  expect([code, err]).toEqual([2, expect.stringContaining('line 2: // does not start a comment')])
})

it('refuses a file that is huge, or expands to something huge', async () => {
  const huge = join(directory, 'huge')
  writeFileSync(huge, '')
  truncateSync(huge, 17 * 2 ** 20)
  const names = `[${Array.from({ length: 101 }, (_, index) => `n${index}`).join()}]`
  const acl = `  - { user: *n, topic: *n, host: *n, operations: read }`
  for (const [content, flags, cause] of [
    ['', `-f ${huge}`, 'more than 16 MiB'],
    ['users: [{ name: a, passwordFile: huge }]', '', 'more than 16 MiB'],
    [`x-n: &n ${names}\nacls:\n${acl}`, '', 'line 3: the lists up to here make more than 1,000,000 ACLs'],
    [
      `x-a: &a ${'a'.repeat(2 ** 16)}\nx-b: &b [${'*a,'.repeat(40)}]\nx-c: [${'*b,'.repeat(40)}]`,
      '',
      'line 3: with its aliases',
    ],
  ])
    expect(await apply(content, `${flags} --check-file`)).toMatchObject({
      code: 2,
      err: expect.stringContaining(cause),
    })
  const large = `x-n: &n ${names}\nacls:\n${'  - { user: *n, topic: *n, operations: read }\n'.repeat(5)}`
  expect((await apply(large, '--check-file')).code).toBe(0)
})

it('stops reading an endless input at its limit', async () => {
  const endless = new Readable({ read: () => endless.push(Buffer.alloc(1024)) })
  expect([await readAtMost(endless, 10_000), endless.destroyed]).toEqual([null, true])
})

it('changes nothing if its user lacks a right for the last part', async () => {
  await settle(`users: [{ name: shop, passwordEnv: SHOP_PASSWORD }]
acls: [{ user: shop, topic: '*', operations: all }, { user: shop, cluster: true, operations: describe }]`)
  const before = await state()
  const content = 'topics: [{ name: t }]\nacls: [{ user: eve, topic: t, operations: read }]'
  expect(await apply(content, '', { username: 'shop', password: 'river' })).toMatchObject({
    code: 4,
    err: expect.stringContaining('line 2: '),
  })
  expect(await state()).toEqual(before)
})

it("prunes no retention of a dead-letter topic that an application's queue has chosen", async () => {
  const file = 'topics:\n  - name: failed\n  - name: other\n'
  await apply(file)
  await admin.createQueue('mail', { deadLetterTopic: 'failed' })
  expect(await apply(file, '--prune')).toMatchObject({ code: 0 })
  await admin.alterConfigs([{ type: 'topic', name: 'other', set: { 'retention.ms': -1 } }])
  expect(await apply(file, '--prune --shorten-retention')).toMatchObject({ code: 0 })
  const topics = ['failed', 'other'].map((name) => ({ type: 'topic', name }))
  const described = await admin.describeConfigs(topics, { keys: ['retention.ms'] })
  expect(described.map(({ configs }) => configs[0].value)).toEqual(['-1', '604800000'])
})
