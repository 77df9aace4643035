/** Random ACL changes against a plain list, across controller failures and snapshots (X11). */
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { uuidToText } from '../../../src/bytes/uuid.ts'
import { EMPTY_IMAGE } from '../../../src/metadata/cluster-image.ts'
import { ImageBuilder } from '../../../src/metadata/image-builder.ts'
import { Operation } from '../../../src/security/acl.ts'
import { hostSpellings } from '../../../src/base/host-spellings.ts'
import { aclOperations } from '../../../src/security/permissions.ts'
import { acl, createTopics, errorsOf, EVERY_ACL, startSecured } from './support.ts'

const TOPICS = ['a', 'ab', 'abc', 'b']
const OPERATIONS = [
  'READ',
  'WRITE',
  'CREATE',
  'DELETE',
  'ALTER',
  'DESCRIBE',
  'DESCRIBE_CONFIGS',
  'ALTER_CONFIGS',
]
const IMPLIED_BY = { DESCRIBE: ['READ', 'WRITE', 'DELETE', 'ALTER'], DESCRIBE_CONFIGS: ['ALTER_CONFIGS'] }

const entry = fc.record({
  user: fc.constantFrom('alice', 'bob', '*'),
  sign: fc.constantFrom('', '', '!'),
  operation: fc.constantFrom('ALL', ...OPERATIONS),
  pattern: fc.constantFrom('*', 'a*', 'ab*', 'b*', ...TOPICS),
  host: fc.constantFrom('*', 'raw', 'elsewhere'),
})

/** The operations as a mask, or null if the topic is hidden. */
function expected(list, topic) {
  const applying = list.filter(
    ({ user, host, pattern }) =>
      user !== 'bob' && host !== 'elsewhere' && new RegExp(`^${pattern.replace('*', '.*')}$`).test(topic),
  )
  const has = (sign, operations) =>
    applying.some((each) => each.sign === sign && ['ALL', ...operations].includes(each.operation))
  const allowed = OPERATIONS.filter(
    (each) => !has('!', [each]) && has('', [each, ...(IMPLIED_BY[each] ?? [])]),
  )
  return allowed.includes('DESCRIBE') ? allowed.reduce((mask, each) => mask + 2 ** Operation[each], 0) : null
}

it.each([1, 2])('every broker enforces exactly the acknowledged ACLs (A5), seed %i', async (seed) => {
  const settings = { 'metadata.log.max.record.bytes.between.snapshots': '1000' }
  const { cluster, connect, admin: first } = await startSecured({ seed: `acls ${seed}`, settings })
  await createTopics(first, TOPICS, [1, 2, 3])
  let list = []
  const rounds = await fc.sample(fc.tuple(entry, entry, entry, entry, entry), { seed, numRuns: 24 })
  for (const [round, [removed, ...added]] of rounds.entries()) {
    const admin = await connect('admin', (round % 3) + 1)
    const creations = added.map(({ user, sign, operation, pattern, host }) =>
      acl(user, `${sign}${operation} TOPIC ${pattern}`, host),
    )
    expect(errorsOf(await admin('CreateAcls', { creations }))).toEqual([])
    expect(
      errorsOf(await admin('DeleteAcls', { filters: [{ ...EVERY_ACL, hostFilter: removed.host }] })),
    ).toEqual([])
    list = [...list, ...added].filter(({ host }) => host !== removed.host)
    if (round % 6 === 5) {
      await cluster.restart(cluster.controller, 'crash')
      await cluster.untilWhole()
    }
    for (const { id, broker } of cluster.hosts) {
      expect(broker.image.acls.byId.size).toBe(new Set(list.map((each) => JSON.stringify(each))).size)
      const alice = await connect('alice', id)
      const { topics } = await alice('Metadata', { topics: null, includeTopicAuthorizedOperations: true })
      const actual = TOPICS.map(
        (topic) => topics.find(({ name }) => name === topic)?.topicAuthorizedOperations ?? null,
      )
      expect(actual, `round ${round}, broker ${id}`).toEqual(TOPICS.map((topic) => expected(list, topic)))
    }
  }
})

it('needs a constant number of lookups among 10,000 ACLs', () => {
  const builder = new ImageBuilder(EMPTY_IMAGE)
  for (let index = 0; index < 10_000; index++) {
    const fields = acl(
      `u${index}`,
      `READ TOPIC ${['*', `t${index}`, `t${index}*`][index % 3]}`,
      '0:0:0:0:0:0:0:1',
    )
    const id = uuidToText(Buffer.from(String(index).padStart(16)))
    builder.replay({ kind: 'accessControlEntry', id, patternType: fields.resourcePatternType, ...fields })
  }
  const { acls } = builder.finish(10_000, 1).image
  const keys = []
  const byPattern = { get: (key) => keys.push(key) && acls.byPattern.get(key) }
  const subject = { principal: 'User:u9998', hosts: hostSpellings('::1') }
  expect(aclOperations({ ...acls, byPattern }, subject, 'TOPIC', 't9998-orders')).toBe(
    2 ** Operation.READ + 2 ** Operation.DESCRIBE,
  )
  expect(keys).toHaveLength(6)
})
