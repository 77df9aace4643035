/**
 * AddRaftVoter (API key 80): gives a node and its disk a vote in the metadata quorum (KIP-853).
 *
 * v1 can request a response before the change is committed. It is not served, because here a response means
 * that the change is committed.
 */
import { array, int16, int32, message, string, struct, uint16, uuid, type Infer } from '../schema/fields.ts'

export const AddRaftVoterRequest = message(
  'AddRaftVoterRequest',
  { versions: '0', flexible: '0+' },
  {
    clusterId: string({ nullable: '0+' }),
    timeoutMs: int32(),
    voterId: int32(),
    voterDirectoryId: uuid(),
    listeners: array(struct({ name: string(), host: string(), port: uint16() })),
  },
)
export type AddRaftVoterRequest = Infer<typeof AddRaftVoterRequest>

export const AddRaftVoterResponse = message(
  'AddRaftVoterResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+', ignorable: true }),
  },
)
export type AddRaftVoterResponse = Infer<typeof AddRaftVoterResponse>
