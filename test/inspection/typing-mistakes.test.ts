import { expect, it } from 'vitest'
import { findAclMistake } from '../../src/inspection/typing-mistakes.ts'

const ACL = { principal: 'User:reader', resourceName: 'pay', patternType: 'LITERAL', host: '*' }

it.each([
  ...[
    'User:reader ',
    'User: x',
    'user:x',
    'User:user:x',
    'reader',
    'User:',
    'User:read*',
    'User:alice,bob',
    'User:x\u200b',
  ].map((principal) => ({ principal })),
  ...[
    'localhost',
    '10.0.0.1 ',
    '10.0.0.0/8',
    '10.0.0.01',
    '10.0.0',
    '10.0.0.*',
    '10.0.0.1:9092',
    '::FFFF:10.0.0.1',
    'FE80::1',
  ].map((host) => ({ host })),
  ...['pay*', '*-prod', '@keys/ k', 'pay ', '\tpay'].map((resourceName) => ({ resourceName })),
  ...['a,b', 'a b', 'pay.*.eu'].map((resourceName) => ({ resourceName, resourceType: 'TOPIC' })),
  { resourceName: '*', patternType: 'PREFIXED' },
])('refuses an ACL that would match nothing: %j', (change) => {
  expect(findAclMistake({ ...ACL, ...change })).toBeTypeOf('string')
})

it.each([
  ...['User:*', 'User:CN=Jane Doe,O=Shop', 'User:username'].map((principal) => ({ principal })),
  ...['10.0.0.1', '::1', '0:0:0:0:0:0:0:1', '2001:db8::8a2e:370:7334'].map((host) => ({ host })),
  ...['*', 'my group', '@keys/shop/'].map((resourceName) => ({ resourceName })),
  ...['*', 'pay.eu_1-a', '@keys/a b'].map((resourceName) => ({ resourceName, resourceType: 'TOPIC' })),
])('accepts %j', (change) => {
  expect(findAclMistake({ ...ACL, ...change })).toBeNull()
})
