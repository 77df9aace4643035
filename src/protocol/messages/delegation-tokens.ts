/** The APIs of delegation tokens (keys 38 to 41, KIP-48). A broker declines them, as a Kafka without a token secret does. */
import { array, bytes, int16, int32, int64, message, string, struct } from '../schema/fields.ts'

const TO_V2 = { versions: '1-2', flexible: '2+' } as const
const TO_V3 = { versions: '1-3', flexible: '2+' } as const

const principal = { principalType: string(), principalName: string() }
const ownerAndRequester = {
  ...principal,
  tokenRequesterPrincipalType: string({ versions: '3+' }),
  tokenRequesterPrincipalName: string({ versions: '3+' }),
}
const expiry = { errorCode: int16(), expiryTimestampMs: int64(), throttleTimeMs: int32({ fallback: 0 }) }

export const CreateDelegationTokenRequest = message('CreateDelegationTokenRequest', TO_V3, {
  ownerPrincipalType: string({ versions: '3+', nullable: '3+' }),
  ownerPrincipalName: string({ versions: '3+', nullable: '3+' }),
  renewers: array(struct(principal)),
  maxLifetimeMs: int64(),
})
export const CreateDelegationTokenResponse = message('CreateDelegationTokenResponse', TO_V3, {
  errorCode: int16(),
  ...ownerAndRequester,
  issueTimestampMs: int64(),
  expiryTimestampMs: int64(),
  maxTimestampMs: int64(),
  tokenId: string(),
  hmac: bytes(),
  throttleTimeMs: int32({ fallback: 0 }),
})

export const RenewDelegationTokenRequest = message('RenewDelegationTokenRequest', TO_V2, {
  hmac: bytes(),
  renewPeriodMs: int64(),
})
export const RenewDelegationTokenResponse = message('RenewDelegationTokenResponse', TO_V2, expiry)

export const ExpireDelegationTokenRequest = message('ExpireDelegationTokenRequest', TO_V2, {
  hmac: bytes(),
  expiryTimePeriodMs: int64(),
})
export const ExpireDelegationTokenResponse = message('ExpireDelegationTokenResponse', TO_V2, expiry)

export const DescribeDelegationTokenRequest = message('DescribeDelegationTokenRequest', TO_V3, {
  owners: array(struct(principal), { nullable: '0+' }),
})
export const DescribeDelegationTokenResponse = message('DescribeDelegationTokenResponse', TO_V3, {
  errorCode: int16(),
  tokens: array(
    struct({
      ...ownerAndRequester,
      issueTimestamp: int64(),
      expiryTimestamp: int64(),
      maxTimestamp: int64(),
      tokenId: string(),
      hmac: bytes(),
      renewers: array(struct(principal)),
    }),
  ),
  throttleTimeMs: int32({ fallback: 0 }),
})
