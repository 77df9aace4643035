import { expect, it } from 'vitest'
import { parseListenerSpecs } from '../../../src/broker/config/listener-spec.ts'
import { parseQuorumVoters } from '../../../src/broker/config/quorum-voters.ts'
import { machineOf } from '../../../src/env/node/node-machine.ts'
import { EMPTY_IMAGE } from '../../../src/metadata/cluster-image.ts'
import { fromStoredSite, hasMoved, siteOf, toStoredSite } from '../../../src/services/tiered/site.ts'

const PORT = 9092 // Nothing listens on it.

function site(
  { id = 1, host = 'prod', pod = '', directory = '/data', at = '', voters = '', brokers = {} },
  earlier = undefined,
) {
  const config = {
    nodeId: id,
    listeners: parseListenerSpecs(`any://0.0.0.0:${/^\d+@localhost:(\d+),/.exec(voters)?.[1] ?? 9092}`),
    advertisedListeners: parseListenerSpecs(at && `any://${at}`),
    quorumVoters: parseQuorumVoters(voters),
  }
  const registered = Object.entries(brokers).map(([key, name]) => [
    Number(key),
    { id: Number(key), isFenced: false, listeners: [{ host: name, port: PORT }] },
  ])
  const resolver = `nameserver 10.0.0.2\nsearch ${pod && `${pod}.svc.cluster.local svc.cluster.local `}example.com\n`
  return siteOf(
    config,
    machineOf(host, resolver),
    directory,
    {
      ...EMPTY_IMAGE,
      brokers: new Map(registered),
    },
    earlier,
  )
}

const ABC = '1@a:9092,2@b:9092,3@c:9092'
const XYZ = '1@x:9092,2@y:9092,3@z:9092'
const LOCAL = '1@localhost:9092,2@localhost:9093,3@localhost:9094'
const POD = { host: 'millrace-0', pod: 'production', at: '10.1.0.5:9092' }
const CONTAINER = { host: '0123456789ab', at: 'localhost:9092' }

// Each row has the earlier site, and what differs now.
it.each([
  ['the same settings on another machine', {}, { host: 'staging' }],
  ['the same advertised name on another machine', { at: 'kafka:9092' }, { host: 'staging' }],
  ['another directory', {}, { directory: '/copy' }],
  ['a cloned machine with another address', { at: '10.0.0.1:9092' }, { at: '10.9.0.1:9092' }],
  ['a container with another published port', CONTAINER, { host: 'ba9876543210', at: 'localhost:9093' }],
  [
    'another name, with a voter on loopback',
    { ...CONTAINER, at: 'prod:9092', voters: '1@localhost:9093' },
    { at: 'staging:9092' },
  ],
  [
    'other loopback addresses',
    { at: '127.0.0.7:9092', voters: '1@127.0.0.7:9092,2@127.0.0.8:9092' },
    { at: '127.0.1.7:9092', directory: '/copy', voters: '1@127.0.1.7:9092,2@127.0.1.8:9092' },
  ],
  [
    'another machine, with a dedicated controller on loopback',
    { id: 9, at: 'localhost:9093', voters: '9@localhost:9093', brokers: { 1: 'prod' } },
    { host: 'staging' },
  ],
  ['another namespace', POD, { pod: 'staging' }],
  ['another pod', POD, { host: 'staging-0' }],
  ['the same voters in another namespace', { ...POD, voters: ABC }, { id: 2, pod: 'staging' }],
  ['other voters', { voters: ABC, brokers: { 2: 'b', 3: 'c' } }, { id: 2, voters: XYZ }],
  ['other voters behind the same name', { voters: ABC, at: 'kafka:9092' }, { voters: XYZ }],
  ['one disk of a cluster, alone', { voters: ABC }, { voters: '' }],
  ['a loopback cluster on another machine', { voters: LOCAL }, { id: 2, host: 'staging' }],
  [
    'a loopback cluster on other ports',
    { voters: LOCAL },
    { directory: '/copy', voters: LOCAL.replaceAll('909', '919') },
  ],
  ['an unlisted controller among other nodes', { voters: ABC }, { id: 4, voters: `${XYZ},4@w:9092` }],
])('a move: %s', (_name, before, change) => {
  expect(hasMoved(site(before), site({ ...before, ...change }))).toBe(true)
})

it.each([
  ['a restart', {}, {}],
  ['another loopback port', { at: 'localhost:9092' }, { at: '127.0.0.1:9093' }],
  ['port 0', { at: '10.0.0.1:0' }, {}],
  ['a new pod IP', POD, { at: '10.1.7.9:9092' }],
  [
    "a Deployment's next pod",
    { ...POD, host: 'kafka-7d9c5b6f4-x2x9z' },
    { host: 'kafka-66b8f7c9d5-qw4rt', at: '[fd00::1]:9092' },
  ],
  ['a new container', CONTAINER, { host: 'ba9876543210' }],
  [
    'a new container that advertises its ID',
    { ...CONTAINER, at: '0123456789ab:9092' },
    { host: 'ba9876543210', at: 'ba9876543210:9092' },
  ],
  ['a standalone broker that grows', {}, { voters: ABC }],
  ['a failover', { voters: ABC }, { id: 2, host: 'b', directory: '/other' }],
  ['a failover on loopback', { voters: LOCAL }, { id: 2, directory: '/other' }],
  [
    'a failover to a node that has moved',
    { voters: ABC, brokers: { 2: 'y' } },
    { id: 2, voters: '1@a:9092,2@y:9092' },
  ],
  ['a failover to an added voter', { voters: ABC, brokers: { 4: 'd' } }, { id: 4, host: 'd', at: 'd:9092' }],
  ['a failover to an added dedicated controller', { voters: ABC }, { id: 4, host: 'd', at: 'd:9092' }],
  ['a cluster that has shrunk', { voters: ABC }, { id: 3, host: 'c', voters: '3@c:9092' }],
])('no move: %s', (_name, before, change) => {
  expect(hasMoved(site(before), site({ ...before, ...change }))).toBe(false)
})

it.each([
  ['the same address', 'localhost', {}, false],
  ['port 0', 'localhost', { at: 'localhost:0' }, false],
  ['a voter with a port of its own', 'kafka', { at: 'kafka:9092', voters: '1@kafka:9093' }, false],
  ['a new pod IP', '10.1.7.9', POD, false],
  [
    'a dedicated controller of the same brokers',
    'a',
    { id: 9, voters: '9@k:9092', brokers: { 1: 'a' } },
    false,
  ],
  ['a dedicated controller of other brokers', 'a', { id: 9, voters: '9@k:9092', brokers: { 1: 'x' } }, true],
  ['another port', 'localhost', { at: 'localhost:9093' }, true],
  ['another namespace', 'millrace-0.production.svc', { ...POD, at: 'millrace-0.staging.svc:9092' }, true],
])("with only a restore point's registrations: %s", (_name, host, here, isMove) => {
  const earlier = fromStoredSite(toStoredSite({ addresses: [{ nodeId: 1, host, port: PORT }] }))
  expect(hasMoved(earlier, site(here, earlier))).toBe(isMove)
})
