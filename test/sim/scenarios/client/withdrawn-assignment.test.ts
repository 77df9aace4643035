/** KIP-848: the coordinator revokes a partition before the member has started to own it. */
import { expect, it } from 'vitest'
import { startJob } from '../../support/transform-job.ts'

it('acknowledges the revocation of a partition whose offset it was still fetching', async () => {
  await using job = await startJob()
  const { world, admin } = job
  const join = (name) =>
    world.client(name).consumer({ group: 'job', topics: ['input'], from: 'end', commit: 'manual' })

  await world.run(async () => {
    const survivor = join('survivor')
    await survivor.ready()
    const leaver = join('leaver')
    await leaver.ready()
    await world.clock.advance(3000)
    // The assignor takes the same partition from the survivor again when the newcomer joins.
    expect(leaver.assignment).toHaveLength(1)

    // Pending offsets keep the survivor from taking the partitions that the leaver had.
    const transaction = await job.producer('leaver').beginTransaction()
    const offsets = leaver.assignment.map(({ topic, partition }) => ({ topic, partition, offset: 0 }))
    await transaction.sendOffsets(leaver.groupMetadata(), offsets)
    await leaver.close()
    await world.clock.advance(2000)
    const [{ members }] = await admin.describeGroups(['job'])
    expect(members.map(({ assignment }) => assignment.length)).toEqual([3])
    expect(survivor.assignment).toHaveLength(3 - offsets.length)

    const newcomer = join('newcomer')
    void newcomer.ready()
    await world.clock.advance(2000)
    await transaction.abort()
    await world.clock.advance(5000)

    expect(await admin.describeGroups(['job'])).toMatchObject([{ state: 'Stable' }])
    expect(survivor.assignment.length + newcomer.assignment.length).toBe(3)
  })
})
