/** RemoveRaftVoter (API key 81): removes a voter, identified by node ID and directory ID, from the metadata quorum (KIP-853). */
import { int16, int32, message, string, uuid, type Infer } from '../schema/fields.ts'

export const RemoveRaftVoterRequest = message(
  'RemoveRaftVoterRequest',
  { versions: '0', flexible: '0+' },
  { clusterId: string({ nullable: '0+' }), voterId: int32(), voterDirectoryId: uuid() },
)
export type RemoveRaftVoterRequest = Infer<typeof RemoveRaftVoterRequest>

export const RemoveRaftVoterResponse = message(
  'RemoveRaftVoterResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+', ignorable: true }),
  },
)
export type RemoveRaftVoterResponse = Infer<typeof RemoveRaftVoterResponse>
