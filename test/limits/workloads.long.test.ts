/** The table of workloads.ts at full size. With COMPAT_KAFKA_LIBS it also runs on Kafka, to show that the work is ordinary. */
import { describe, it, onTestFinished } from 'vitest'
import { kafkaMissing, startKafka } from '../compat/kafka/kafka.ts'
import { connect, runOnMillrace, WORKLOADS } from './workloads.ts'

const NAMES = Object.keys(WORKLOADS)

describe.runIf(process.platform === 'linux').each([false, true])('A heap of 1 GiB, ACLs: %s,', (hasAcls) => {
  it.each(NAMES)('accepts %s', (name) => runOnMillrace(name, hasAcls, 1), 900_000)
})

it.runIf(kafkaMissing === null).each(NAMES)(
  'Kafka with a heap of 1 GiB accepts %s',
  async (name) => {
    const kafka = await startKafka()
    onTestFinished(() => kafka.stop())
    await WORKLOADS[name](() => connect(kafka.bootstrap[0], null), 1, true)
  },
  900_000,
)
