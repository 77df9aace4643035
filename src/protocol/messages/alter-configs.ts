/**
 * AlterConfigs (API key 33): replaces the whole configuration of topics and brokers (KIP-133).
 *
 * v1 throttles after the response (KIP-219) · v2 flexible (KIP-482)
 */
import { array, bool, int16, int32, int8, message, string, struct, type Infer } from '../schema/fields.ts'

export const AlterConfigsRequest = message(
  'AlterConfigsRequest',
  { versions: '0-2', flexible: '2+' },
  {
    resources: array(
      struct({
        resourceType: int8(), // As in DescribeConfigs
        resourceName: string(),
        configs: array(
          struct({
            name: string(),
            value: string({ nullable: '0+' }),
          }),
        ),
      }),
    ),
    validateOnly: bool(),
  },
)
export type AlterConfigsRequest = Infer<typeof AlterConfigsRequest>

export const AlterConfigsResponse = message(
  'AlterConfigsResponse',
  { versions: '0-2', flexible: '2+' },
  {
    throttleTimeMs: int32({ fallback: 0 }),
    responses: array(
      struct({
        errorCode: int16(),
        errorMessage: string({ nullable: '0+' }),
        resourceType: int8(),
        resourceName: string(),
      }),
    ),
  },
)
export type AlterConfigsResponse = Infer<typeof AlterConfigsResponse>
