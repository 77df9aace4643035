/** Every API and version can fail a whole request in a response that its client can match to the request. */
import { expect, it } from 'vitest'
import { clientApiList } from '../../src/protocol/apis.ts'
import { errorResponse } from '../../src/protocol/error-response.ts'
import { decodeRequest, decodeResponse, encodeResponse } from '../../src/protocol/frame.ts'
import { errorsOf } from '../broker/authorization/support.ts'
import { versionsOf } from '../support/raw-client.ts'
import { oversize, TOPIC } from './oversized-requests.ts'
import { frameOf } from './small-heap.ts'

const TOPIC_ID = 'fvPibgB87sRG_-gyOD6VAQ'
const FAILURE = { error: 'POLICY_VIOLATION', message: 'too large' }

function fail(api, version, body) {
  const request = decodeRequest(Buffer.concat(frameOf(api, version, body))).body
  const response = errorResponse(api, version, request, FAILURE)
  return (
    response && decodeResponse(api, version, Buffer.concat(encodeResponse(api, version, 1, response))).body
  )
}

it('carries the error in every API and version', () => {
  for (const { name, request } of clientApiList) {
    for (const version of versionsOf(name)) {
      const mutation = { path: [Object.keys(request.shape)[0]], kind: 'none' }
      const sizes = { count: 1, length: 1, topicId: TOPIC_ID, groupId: 'g' }
      const topicPartitions = name === 'ElectLeaders' ? [{ topic: TOPIC, partitions: [0] }] : undefined
      const body = { ...oversize(request.shape, version, mutation, sizes), topicPartitions }
      expect(JSON.stringify(fail(name, version, body)), `${name} ${version}`).toMatch(/rrorCode":44/)
    }
  }
})

it.each([
  [
    'Produce',
    9,
    { acks: 1, topicData: [{ name: TOPIC, partitionData: [{ index: 3 }] }] },
    {
      responses: [
        { name: TOPIC, partitionResponses: [{ index: 3, baseOffset: -1, errorMessage: 'too large' }] },
      ],
    },
  ],
  [
    'Fetch',
    13,
    { topics: [{ topicId: TOPIC_ID, partitions: [{ partition: 3 }] }], forgottenTopicsData: [{}] },
    { errorCode: 44, responses: [{ topicId: TOPIC_ID, partitions: [{ partitionIndex: 3, errorCode: 44 }] }] },
  ],
  [
    'OffsetFetch',
    1,
    { topics: [{ name: TOPIC, partitionIndexes: [3] }] },
    { topics: [{ name: TOPIC, partitions: [{ partitionIndex: 3, committedOffset: -1 }] }] },
  ],
  ['DescribeGroups', 5, { groups: ['g'] }, { groups: [{ groupId: 'g' }] }],
  ['FindCoordinator', 4, { coordinatorKeys: ['g'] }, { coordinators: [{ key: 'g' }] }],
  ['DeleteTopics', 5, { topicNames: [TOPIC] }, { responses: [{ name: TOPIC }] }],
  ['AlterUserScramCredentials', 0, { deletions: [{ name: 'u' }] }, { results: [{ user: 'u' }] }],
  [
    'DescribeConfigs',
    4,
    { resources: [{ resourceType: 2, resourceName: TOPIC }] },
    { results: [{ resourceType: 2, resourceName: TOPIC }] },
  ],
])('names the items of %s v%i', (api, version, request, expected) => {
  const response = fail(api, version, request)
  expect(response).toMatchObject(expected)
  expect(errorsOf(response)).toContain('POLICY_VIOLATION')
})

it('has no response for acks=0, or where an empty one would look like success', () => {
  expect(fail('Produce', 9, { acks: 0, topicData: [{ name: TOPIC, partitionData: [{}] }] })).toBeNull()
  expect(fail('Metadata', 12, { topics: null })).toBeNull()
  expect(errorResponse('OffsetCommit', 8, null, FAILURE)).toBeNull()
})
