/** A real MinIO on loopback, from the PATH. Skip tests without it: `skipUnless(minio())` from programs.ts. */
import { mkdtempSync, rmSync } from 'node:fs'
import { devNull, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3'
import { BUCKET, CREDENTIALS, minioCommand, REGION } from '../../bench/peers/minio.ts'
import { LineProcess } from './child-process.ts'
import { reservePorts } from './free-ports.ts'

const START_TIMEOUT_MS = 60_000
/** The key that server-side encryption uses. */
export const MINIO_KMS_KEY_ID = 'dummy-kms-key'

/** Keeps the SDK away from the instance metadata service and the developer's profiles, also in child processes. */
export function isolateAwsSdk(): void {
  for (const name of Object.keys(process.env))
    if (name.startsWith('AWS_')) Reflect.deleteProperty(process.env, name)
  Object.assign(process.env, {
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: devNull,
    AWS_SHARED_CREDENTIALS_FILE: devNull,
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true',
  })
}

export interface MinioOptions {
  readonly url: string
  readonly endpoint: string
  readonly region: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
}

export interface Minio {
  readonly endpoint: string
  readonly bucket: string
  readonly pid: number
  /** The plain SDK, to inspect or damage objects behind the adapter's back. */
  readonly client: S3Client
  /** For `openObjectStore`. */
  options(prefix?: string): MinioOptions
  /** Kills the server and removes its data. */
  stop(): Promise<void>
}

/** Resolves when the bucket exists. Calls `isolateAwsSdk`. @param parent - Where its data directory is created. */
export async function startMinio(parent = tmpdir()): Promise<Minio> {
  isolateAwsSdk()
  const directory = mkdtempSync(join(parent, 'millrace-minio-'))
  const address = `127.0.0.1:${(await reservePorts(1))[0]}`
  const endpoint = `http://${address}`
  const { commandLine, environment } = minioCommand(directory, address)
  const server = new LineProcess('minio', commandLine, {
    cwd: directory,
    env: {
      ...environment,
      MINIO_KMS_SECRET_KEY: `${MINIO_KMS_KEY_ID}:${Buffer.alloc(32).toString('base64')}`,
    },
  })
  const client = new S3Client({ endpoint, region: REGION, credentials: CREDENTIALS, forcePathStyle: true })
  const stop = async (): Promise<void> => {
    client.destroy()
    await server.kill('SIGKILL').catch(() => undefined) // It never started.
    rmSync(directory, { recursive: true, force: true })
  }
  try {
    await createBucket(client, server)
  } catch (error) {
    await stop()
    throw new Error(`Cannot start MinIO: ${[String(error), ...server.errLines].join('\n')}`, { cause: error })
  }
  const options = (prefix = ''): MinioOptions => ({
    url: prefix === '' ? `s3://${BUCKET}` : `s3://${BUCKET}/${prefix}`,
    endpoint,
    region: REGION,
    ...CREDENTIALS,
  })
  return { endpoint, bucket: BUCKET, pid: server.pid, client, options, stop }
}

async function createBucket(client: S3Client, server: LineProcess): Promise<void> {
  const abortSignal = AbortSignal.timeout(START_TIMEOUT_MS)
  const exited = server.exited.then(
    () => true,
    () => true,
  )
  for (;;) {
    try {
      await client.send(new CreateBucketCommand({ Bucket: BUCKET }), { abortSignal })
      return
    } catch (error) {
      if (error instanceof Error && error.name === 'BucketAlreadyOwnedByYou') return
      if (abortSignal.aborted || (await Promise.race([exited, sleep(50, false)]))) throw error
    }
  }
}
