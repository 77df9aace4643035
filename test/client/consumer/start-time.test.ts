/** A start time beside an open transaction, which ends the log for `read_committed`. */
import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startScene } from '../group/service-scene.ts'

it.each([[['after']], [[]]])('delivers no record from before the time, with %j after it', async (later) => {
  await using scene = await startScene({ t: 1 })
  const { world, driver } = scene
  const transaction = await world.run(driver.producer({ transactionalId: 'tx' }).beginTransaction())
  await world.run(transaction.send({ topic: 't', value: 'open' }))
  await scene.send(['old'])
  await world.clock.advance(2_000)
  const from = new Date(world.clock.now() - 1_000)
  await scene.send(later)
  const seen = []
  const member = scene.member({ from, value: text })
  void member.run(({ value }) => seen.push(value))
  await world.clock.advance(3_000)
  await world.run(transaction.commit())
  await scene.send(['new'])
  await world.clock.advance(3_000)
  expect(seen).toEqual([...later, 'new'])
})
