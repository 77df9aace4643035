/** Where a node looks for another one, and what it says of where it is itself. */
import { describe, expect, it } from 'vitest'
import { peerAddresses } from '../../../src/broker/config/cluster-config.ts'
import { endpointsOf } from '../../../src/broker/cluster/registration.ts'

const CONFIG = {
  quorumVoters: [{ nodeId: 1, host: 'given', port: 1 }],
  listeners: [
    { name: 'inside', protocol: 'any', host: 'here', port: 9 },
    { name: 'clients', protocol: 'kafka', host: 'here', port: 10 },
  ],
} as const

const at = (host: string) => [
  { name: 'clients', host, port: 2 },
  { name: 'inside', host, port: 3 },
]

describe('peerAddresses()', () => {
  it('names what the settings say, then what the metadata log says, by a listener that takes nodes', () => {
    const known = { quorum: at('logged'), registered: at('registered') }
    expect(peerAddresses(1, CONFIG, known)).toEqual(['ws://given:1/', 'ws://logged:3/'])
    expect(peerAddresses(2, CONFIG, known)).toEqual(['ws://logged:3/'])
    expect(peerAddresses(2, CONFIG, { ...known, quorum: [] })).toEqual(['ws://registered:3/'])
    expect(peerAddresses(2, CONFIG, { quorum: [], registered: [] })).toEqual([])
  })
})

describe('endpointsOf()', () => {
  it('says nothing of a listener on every address of its machine, unless the settings say how others call it', () => {
    const listener = { name: 'inside', port: 9, advertisedPort: 9 }
    const bound = [
      { ...listener, host: '0.0.0.0', advertisedHost: 'localhost' },
      { ...listener, host: '::', advertisedHost: 'one.example' },
      { ...listener, host: 'localhost', advertisedHost: 'localhost' },
    ]
    expect(endpointsOf(bound).map(({ host }) => host)).toEqual(['one.example', 'localhost'])
  })
})
