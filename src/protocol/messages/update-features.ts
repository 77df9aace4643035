/**
 * UpdateFeatures (API key 57): finalizes feature levels (KIP-584).
 *
 * v1 upgrade type, validate only (KIP-778) · v2 no result per feature: all updates succeed or none does (KIP-1022)
 */
import { array, bool, int16, int32, int8, message, string, struct, type Infer } from '../schema/fields.ts'

export const UpdateFeaturesRequest = message(
  'UpdateFeaturesRequest',
  { versions: '0-2', flexible: '0+' },
  {
    timeoutMs: int32({ fallback: 60_000 }),
    featureUpdates: array(
      struct({
        feature: string(),
        maxVersionLevel: int16(), // 0 disables the feature
        allowDowngrade: bool({ versions: '0', fallback: false }),
        upgradeType: int8({ versions: '1+', fallback: 1 }), // 1 upgrade, 2 safe downgrade, 3 unsafe downgrade
      }),
    ),
    validateOnly: bool({ versions: '1+', fallback: false }),
  },
)
export type UpdateFeaturesRequest = Infer<typeof UpdateFeaturesRequest>

export const UpdateFeaturesResponse = message(
  'UpdateFeaturesResponse',
  { versions: '0-2', flexible: '0+' },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+' }),
    results: array(
      struct({ feature: string(), errorCode: int16(), errorMessage: string({ nullable: '0+' }) }),
      { versions: '0-1', ignorable: true },
    ),
  },
)
export type UpdateFeaturesResponse = Infer<typeof UpdateFeaturesResponse>
