/** Millrace's transactional client against Apache Kafka. */
import { afterAll, beforeAll, describe } from 'vitest'
import { Client, silentLogger } from '../../../src/index.ts'
import { transactionSuite } from '../../client/transaction/suite.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'

describe.skipIf(kafkaMissing !== null)('against Apache Kafka', { timeout: 60_000 }, () => {
  let kafka
  beforeAll(async () => {
    const settings = {
      'transaction.abort.timed.out.transaction.cleanup.interval.ms': '200',
      'group.consumer.heartbeat.interval.ms': '200',
      'group.consumer.min.heartbeat.interval.ms': '100',
    }
    kafka = await startKafka({ settings })
  }, 180_000)
  afterAll(() => kafka?.stop())

  transactionSuite(() => new Client({ bootstrap: kafka.bootstrap, logger: silentLogger }))
})
