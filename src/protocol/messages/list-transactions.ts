/**
 * ListTransactions (API key 66): the transactional ids that a broker coordinates (KIP-664).
 *
 * v1 duration filter (KIP-994) · v2 pattern (KIP-1152)
 */
import { array, int16, int32, int64, message, string, struct } from '../schema/fields.ts'
import { OWN_TAG_FIRST } from '../schema/check.ts'

export const ListTransactionsRequest = message(
  'ListTransactionsRequest',
  { versions: '0-2', flexible: '0+' },
  {
    stateFilters: array(string()),
    producerIdFilters: array(int64()),
    durationFilter: int64({ versions: '1+', fallback: -1 }), // ms
    transactionalIdPattern: string({ versions: '2+', nullable: '2+', fallback: null }),
    // Millrace extension: the broker whose transactions to list, for clients that cannot connect to a specific broker. -1 means
    // the broker that receives the request.
    brokerId: int32({ tag: OWN_TAG_FIRST, ignorable: true, fallback: -1 }),
  },
)

export const ListTransactionsResponse = message(
  'ListTransactionsResponse',
  { versions: '0-2', flexible: '0+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    errorCode: int16(),
    unknownStateFilters: array(string()),
    transactionStates: array(
      struct({ transactionalId: string(), producerId: int64(), transactionState: string() }),
    ),
    // Millrace extension: see `ListingCoverage` in list-groups.ts.
    coordinatorIds: array(int32(), { tag: OWN_TAG_FIRST, nullable: '0+', fallback: null }),
    listedPartitions: array(int32(), { tag: OWN_TAG_FIRST + 1 }),
  },
)
