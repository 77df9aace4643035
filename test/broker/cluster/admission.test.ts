import { describe, expect, it } from 'vitest'
import { Admission, type AdmissionView } from '../../../src/broker/cluster/admission.ts'
import { silentLogger } from '../../../src/env/index.ts'
import { PeerError } from '../../../src/rpc/peer-error.ts'
import { ManualClock } from '../../controller/support.ts'

const VOTERS = [1, 2, 3].map((id) => ({ id, directoryId: '' }))
const FOUNDING = 'Waiting for the voters 1, 2, 3: a new cluster begins when all of them are up'

function viewOf(strangers: ReadonlyMap<number, readonly number[]> = new Map()): AdmissionView {
  return {
    quorum: () => ({
      isFounding: true,
      leaderId: null,
      namedLeaderId: null,
      strangers,
      voters: VOTERS,
    }),
    obstacle: () => null,
    isRegistered: () => false,
    signal: undefined,
  }
}

const unreachable = new PeerError('PEER_UNREACHABLE', 'Cannot connect to ws://b2:9092: nothing listens there')

function admissionOfNode1(): Admission {
  const ports = { clock: new ManualClock(), logger: silentLogger }
  return new Admission(ports, { nodeId: 1, voterIds: [1, 2, 3], addressesOf: () => [] })
}

describe('what a node says that it waits for', () => {
  it('is who is out of reach, until there is a connection', () => {
    const admission = admissionOfNode1()

    admission.onAttempt(2, unreachable)
    expect(admission.obstacles(viewOf())).toEqual([
      FOUNDING,
      'node 2: Cannot connect to ws://b2:9092: nothing listens there',
    ])

    admission.onAttempt(2, null)
    expect(admission.obstacles(viewOf())).toEqual([FOUNDING])
  })

  it('is who goes by other voters, though it is out of reach by now', () => {
    const admission = admissionOfNode1()
    admission.onAttempt(2, unreachable)

    expect(admission.obstacles(viewOf(new Map([[2, [2, 3]]])))).toEqual([
      FOUNDING,
      'node 2 is configured with voters 2, 3 and this node with 1, 2, 3: give both the same controller.quorum.voters',
    ])
  })

  it('names the quorum recovery when no voter is out of reach and none leads', () => {
    const view = viewOf()
    const quorum = (): ReturnType<AdmissionView['quorum']> => ({ ...view.quorum(), isFounding: false })

    expect(admissionOfNode1().obstacles({ ...view, quorum })).toEqual([
      'Waiting for a majority of the voters 1, 2, 3',
      expect.stringContaining('millrace cluster quorum recover'),
    ])
  })

  it('is the address of the node that leads, where neither settings nor other nodes say it', () => {
    const view = viewOf()
    const led = (): ReturnType<AdmissionView['quorum']> => ({ ...view.quorum(), namedLeaderId: 4 })

    expect(admissionOfNode1().obstacles({ ...view, quorum: led })).toEqual([
      'Waiting for a majority of the voters 1, 2, 3',
      'node 4 is the quorum leader, but its address is unknown: list all voters in controller.quorum.voters',
    ])
  })
})
