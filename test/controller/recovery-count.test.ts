import { expect, it } from 'vitest'
import { countRecoveries, recoveredRecords } from '../../src/controller/recovered-image.ts'
import { EMPTY_IMAGE } from '../../src/metadata/cluster-image.ts'
import { newClaim } from '../../src/metadata/remote-logs.ts'

it('SR1: a recovery passes a generation of the bucket that the survivor has missed', () => {
  const inGeneration = (generation) => ({ ...EMPTY_IMAGE, bucketClaim: { ...newClaim('owner'), generation } })
  const records = [...recoveredRecords(inGeneration(1), { nodeId: 1, lostIds: [2, 3] })]
  const { nextProducerId } = records.find(({ kind }) => kind === 'producerIds')
  expect(countRecoveries({ ...inGeneration(1), nextProducerId })).toBeGreaterThan(
    countRecoveries(inGeneration(2)),
  )
})
