/** One MinIO server on loopback, with dummy keys and without its console, update check and call home. */
import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { S3Client } from '@aws-sdk/client-s3'
import type { Settings } from '../../src/env/node/launch/cluster-settings.ts'
import { freePorts } from '../../src/env/node/launch/free-ports.ts'
import type { WorkloadContext } from '../workload.ts'
import { MINIO_FOLDER } from './install.ts'
import { findCommand, ServerGroup, ServerProcess, type ServerCommand } from './server-process.ts'

export const BUCKET = 'millrace'
export const REGION = 'us-east-1'
export const CREDENTIALS = { accessKeyId: 'dummy-access-key', secretAccessKey: 'dummy-secret-key' }

const START_MS_MAX = 60_000
const RETRY_MS = 100

export interface Minio {
  readonly servers: ServerGroup
  readonly client: S3Client
  /** The broker settings that name its bucket. */
  readonly settings: Settings
}

export function minioCommand(
  directory: string,
  address: string,
): Required<Pick<ServerCommand, 'commandLine' | 'environment'>> {
  const [certificates, data] = [join(directory, 'certs'), join(directory, 'data')]
  return {
    commandLine: ['server', '--quiet', '--address', address, '--certs-dir', certificates, data],
    environment: {
      HOME: directory,
      MINIO_UPDATE: 'off',
      MINIO_BROWSER: 'off',
      MINIO_CALLHOME_ENABLE: 'off',
      MINIO_ROOT_USER: CREDENTIALS.accessKeyId,
      MINIO_ROOT_PASSWORD: CREDENTIALS.secretAccessKey,
      MINIO_SITE_REGION: REGION,
      // Otherwise it refuses a directory on the root disk, and preallocates much memory.
      MINIO_CI_CD: 'on',
    },
  }
}

/** @returns Null unless `install-peers` has installed MinIO, or it is in the PATH. */
export async function startMinio(context: WorkloadContext, packages: string): Promise<Minio | null> {
  const installed = join(packages, MINIO_FOLDER, 'bin/minio')
  const command = existsSync(installed) ? installed : findCommand('minio')
  if (command === null) return null
  const { CreateBucketCommand, S3Client } = await import('@aws-sdk/client-s3')
  const directory = join(context.directory, 'minio')
  mkdirSync(directory)
  const address = `127.0.0.1:${(await freePorts(1))[0]!}`
  const logPath = join(directory, 'minio.log')
  const server = new ServerProcess(context, { command, logPath, ...minioCommand(directory, address) })
  const endpoint = `http://${address}`
  const client = new S3Client({
    ...{ endpoint, region: REGION, credentials: CREDENTIALS, forcePathStyle: true },
    // The `auto` mode of a profile would ask the instance metadata service.
    defaultsMode: 'standard',
  })
  context.onClose(() => client.destroy())
  for (const endMs = performance.now() + START_MS_MAX; ;) {
    try {
      await client.send(new CreateBucketCommand({ Bucket: BUCKET }))
      break
    } catch (error) {
      if ((error as Error).name === 'BucketAlreadyOwnedByYou') break
      server.requireRunning()
      if (performance.now() > endMs) throw error
      await sleep(RETRY_MS)
    }
  }
  const settings = {
    'remote.log.storage.url': `s3://${BUCKET}`,
    'remote.log.storage.s3.endpoint': endpoint,
    'remote.log.storage.s3.region': REGION,
    'remote.log.storage.s3.access.key.id': CREDENTIALS.accessKeyId,
    'remote.log.storage.s3.secret.access.key': CREDENTIALS.secretAccessKey,
  }
  return { servers: new ServerGroup([server]), client, settings }
}

/** Reads the segment objects under a prefix with the plain SDK. */
export async function readRanges(
  { client }: Minio,
  prefix: string,
  rangeBytes: number,
  inFlight: number,
): Promise<{ readonly bytes: number; readonly elapsedMs: number }> {
  const { GetObjectCommand, ListObjectsV2Command } = await import('@aws-sdk/client-s3')
  const listing = await client.send(new ListObjectsV2Command({ Bucket: BUCKET, Prefix: prefix }))
  const ranges = (listing.Contents ?? [])
    .filter(({ Key }) => Key!.endsWith('.segment'))
    .flatMap(({ Key, Size }) =>
      Array.from({ length: Math.ceil(Size! / rangeBytes) }, (_, index) => ({
        Key,
        Range: `bytes=${index * rangeBytes}-${(index + 1) * rangeBytes - 1}`,
      })),
    )
    .values()
  let bytes = 0
  const download = async (): Promise<void> => {
    for (const range of ranges) {
      const { Body } = await client.send(new GetObjectCommand({ Bucket: BUCKET, ...range }))
      const { length } = await Body!.transformToByteArray()
      bytes += length
    }
  }
  const startMs = performance.now()
  await Promise.all(Array.from({ length: inFlight }, download))
  return { bytes, elapsedMs: performance.now() - startMs }
}
