/**
 * Our records against Kafka's definitions. Without KAFKA_MESSAGES_DIR (test/support/kafka-definitions.ts) each is
 * skipped, and says so.
 */
import { describe, test } from 'vitest'
import { coordinatorRecordKinds } from '../../../../../src/services/groups/state/records/coordinator-record.ts'
import { compare, notCompared } from '../../../../support/kafka-definitions.ts'
import { withReason } from '../../../../support/programs.ts'

describe.skipIf(notCompared !== null)(withReason('declared as in Kafka', notCompared), () => {
  // Numbers from 1000 on are our own.
  test.each(Object.entries(coordinatorRecordKinds).filter(([, { number }]) => number < 1000))(
    '%s',
    (_, { number, key, value }) => {
      compare(key, number)
      compare(value, number)
    },
  )
})
