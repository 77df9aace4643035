/** Verification of a real bucket, for `millrace verify`. */
import { checkOptions } from '../client/check-options.ts'
import type {
  BucketReport,
  VerifiedCopy,
  VerifyStoreOptions,
} from '../services/tiered/store/verify-bucket.ts'

export type { BucketReport, VerifiedCopy }

export interface VerifyBucketOptions extends VerifyStoreOptions {
  /** The endpoint of an S3-compatible store. Credentials come from the AWS SDK's provider chain. */
  readonly endpoint?: string | undefined
  readonly region?: string | undefined
}

/**
 * Checks that every object of the newest restore point is in the bucket and intact. It needs no cluster, and changes nothing.
 *
 * @param url - `s3://bucket/prefix` or `file:///directory`.
 * @throws If the store cannot be used; `code` is `STORE_DENIED`, `STORE_NOT_FOUND`, `STORE_UNAVAILABLE` or `STORE_INVALID_URL`.
 */
export async function verifyBucket(url: string, options: VerifyBucketOptions = {}): Promise<BucketReport> {
  checkOptions('the options of verifyBucket', options, {
    endpoint: true,
    region: true,
    quick: true,
    topics: true,
    point: true,
  })
  // Import on first use, so that programs that use only the client do not load this code.
  const { nodeEnv } = await import('../env/node/index.ts')
  const { verifyStore } = await import('../services/tiered/store/verify-bucket.ts')
  const store = nodeEnv({ logLevel: 'warn' }).openObjectStore({
    url,
    endpoint: options.endpoint,
    region: options.region,
  })
  try {
    return await verifyStore(store, options)
  } finally {
    store.close()
  }
}
