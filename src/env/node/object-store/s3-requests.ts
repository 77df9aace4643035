/**
 * Single attempts at S3 requests, and the checks of their responses. Data plane. Loaded on first use.
 *
 * A success status alone proves nothing: a web server at a mistyped endpoint must not pass for a store that holds our data.
 */
import { createHash } from 'node:crypto'
import { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type S3Client,
} from '@aws-sdk/client-s3'
import { crc32c } from '../../../bytes/crc32c.ts'
import type { ByteRange, ListedObject, ObjectStoreOptions } from '../../object-store.ts'
import { explainRefusal, findRefusal, invalidResponse, type S3Target } from './s3-errors.ts'
import { S3Session } from './s3-session.ts'
import { allocate, SLICE_BYTES, slices } from './slices.ts'

/** The errors with which stores that lack DeleteObjects respond to it. */
const UNSUPPORTED = [
  'NotImplemented',
  'MethodNotAllowed',
  'InvalidArgument',
  'InvalidRequest',
  'MalformedXML',
]

export interface S3Attempt {
  readonly client: S3Client
  readonly target: S3Target
  readonly abortSignal: AbortSignal
  readonly progress: () => void
}

export interface S3Checksum {
  readonly kind: 'md5' | 'crc32c'
  /** Base64. */
  readonly value: string
}

export interface S3Upload {
  readonly chunks: readonly Uint8Array[]
  readonly checksum: S3Checksum
  readonly ifAbsent: boolean
}

export interface S3Page {
  /** The listed objects, named by their whole keys, in no particular order. */
  readonly objects: readonly ListedObject[]
  /** The continuation token. Absent on the last page. */
  readonly token: string | undefined
}

export class S3Requests {
  readonly session: S3Session
  readonly #options: ObjectStoreOptions

  constructor(options: ObjectStoreOptions, timeoutMs: number) {
    this.session = new S3Session(options, timeoutMs)
    this.#options = options
  }

  async hash(
    { abortSignal: signal, progress }: S3Attempt,
    chunks: readonly Uint8Array[],
    kind: S3Checksum['kind'],
  ): Promise<S3Checksum> {
    const md5 = kind === 'md5' ? createHash('md5') : null
    let crc = 0
    let turnBytes = 0
    for (const slice of slices(chunks)) {
      if (turnBytes >= SLICE_BYTES) {
        progress()
        await nextTurn()
        signal.throwIfAborted()
        turnBytes = 0
      }
      if (md5 === null) crc = crc32c(slice, 0, slice.length, crc)
      else md5.update(slice)
      turnBytes += slice.length
    }
    const bytes = Buffer.alloc(4)
    bytes.writeUInt32BE(crc >>> 0)
    return { kind, value: (md5?.digest() ?? bytes).toString('base64') }
  }

  /** Whether the store accepts a right CRC-32C and refuses a wrong one. Some do neither, and some accept both. */
  async verifiesCrc(attempt: S3Attempt, key: string): Promise<boolean> {
    const checksum = await this.hash(attempt, [Uint8Array.of(0)], 'crc32c')
    const isAccepted = (byte: number): Promise<boolean> =>
      this.put(attempt, key, { chunks: [Uint8Array.of(byte)], checksum, ifAbsent: false }).then(
        () => true,
        (error: unknown) => {
          if ([400, 403, 501].includes(findRefusal(error)?.status ?? 0)) return false
          throw error
        },
      )
    if (!(await isAccepted(0))) return false
    const isVerified = !(await isAccepted(1))
    // Ignore a failed removal: listings omit the probe object, so it does no harm.
    await this.removeOne(attempt, key).catch(() => undefined)
    return isVerified
  }

  /**
   * Uploads an object as a stream, which the SDK neither copies nor hashes. The signature covers the checksum, and through it the
   * payload.
   */
  async put(attempt: S3Attempt, key: string, { chunks, checksum, ifAbsent }: S3Upload): Promise<void> {
    const { client, target, abortSignal, progress } = attempt
    const { serverSideEncryption, kmsKeyId } = this.#options
    const remaining = slices(chunks)
    const body = new Readable({
      read() {
        progress()
        const next = remaining.next()
        this.push(next.done === true ? null : next.value)
      },
    })
    const command = new PutObjectCommand({
      Bucket: target.bucket,
      Key: key,
      Body: body,
      ContentLength: chunks.reduce((sum, chunk) => sum + chunk.length, 0),
      ...(checksum.kind === 'md5' ? { ContentMD5: checksum.value } : { ChecksumCRC32C: checksum.value }),
      IfNoneMatch: ifAbsent ? '*' : undefined,
      ServerSideEncryption: serverSideEncryption ?? (kmsKeyId === undefined ? undefined : 'aws:kms'),
      SSEKMSKeyId: kmsKeyId,
    })
    const { ETag } = await client.send(command, { abortSignal })
    if (ETag === undefined) throw invalidResponse('it has no ETag')
  }

  async get(attempt: S3Attempt, key: string, range: ByteRange | undefined): Promise<Uint8Array> {
    const { client, target, abortSignal, progress } = attempt
    const Range = range && `bytes=${range.position}-${range.position + range.length - 1}`
    const response = await client
      .send(new GetObjectCommand({ Bucket: target.bucket, Key: key, Range }), { abortSignal })
      .catch((error: unknown) => {
        if (range !== undefined && findRefusal(error)?.status === 416) return null
        throw error
      })
    if (response === null) return new Uint8Array(0)
    const { Body, ContentLength, ContentRange, ETag } = response
    if (!(Body instanceof Readable) || ETag === undefined) throw invalidResponse('it has no ETag')
    const bytes = await readBody(Body, ContentLength ?? 0, progress)
    if (range === undefined) return bytes
    const end = range.position + range.length
    // HTTP lets a server ignore the Range header and send the whole object, so extract the requested range here.
    if (response.$metadata.httpStatusCode === 200 && ContentRange === undefined)
      return bytes.slice(range.position, end)
    const [, first, size] = /^bytes (\d+)-\d+\/(\d+)$/.exec(ContentRange ?? '') ?? []
    if (Number(first) !== range.position || bytes.length !== Math.min(end, Number(size)) - range.position)
      throw invalidResponse('it holds another range than the requested one')
    return bytes
  }

  async list(attempt: S3Attempt, prefix: string, startAfter: string, token?: string): Promise<S3Page> {
    const command = new ListObjectsV2Command({
      Bucket: attempt.target.bucket,
      Prefix: prefix,
      Delimiter: '/',
      StartAfter: startAfter === '' || token !== undefined ? undefined : prefix + startAfter,
      ContinuationToken: token,
    })
    const page = await attempt.client.send(command, { abortSignal: attempt.abortSignal })
    const next = page.NextContinuationToken
    if (page.IsTruncated === undefined) throw invalidResponse('it is not a listing')
    if (page.IsTruncated && (!next || next === token)) throw invalidResponse('the listing has no next page')
    const objects = [
      ...(page.Contents ?? []).map(({ Key = '', Size = 0 }) => ({ name: Key, sizeBytes: Size })),
      ...(page.CommonPrefixes ?? []).map(({ Prefix = '' }) => ({ name: Prefix, sizeBytes: 0 })),
    ]
    return { objects, token: page.IsTruncated ? next : undefined }
  }

  /** @returns False if the store lacks DeleteObjects. */
  async removeMany({ client, target, abortSignal }: S3Attempt, keys: readonly string[]): Promise<boolean> {
    const command = new DeleteObjectsCommand({
      Bucket: target.bucket,
      Delete: { Objects: keys.map((Key) => ({ Key })), Quiet: true },
    })
    command.middlewareStack.add(
      (next) => (args) => {
        useContentMd5(args.request)
        return next(args)
      },
      { step: 'build', priority: 'low' },
    )
    const response = await client.send(command, { abortSignal }).catch((error: unknown) => {
      const { status = 0, name = '' } = findRefusal(error) ?? {}
      if (status === 405 || status === 501 || UNSUPPORTED.includes(name)) return null
      throw error
    })
    const failed = response?.Errors?.find(({ Code }) => Code !== 'NoSuchKey')
    if (failed === undefined) return response !== null
    throw explainRefusal({ status: 200, name: failed.Code ?? '', message: failed.Message ?? '' }, target)
  }

  async removeOne({ client, target, abortSignal }: S3Attempt, key: string): Promise<void> {
    try {
      await client.send(new DeleteObjectCommand({ Bucket: target.bucket, Key: key }), { abortSignal })
    } catch (error) {
      if (findRefusal(error)?.name !== 'NoSuchKey') throw error
    }
  }
}

/** Reads a response body, copying each piece as it arrives. Node fails a body that ends before its announced length. */
async function readBody(body: Readable, expectedBytes: number, progress: () => void): Promise<Uint8Array> {
  const bytes = allocate(expectedBytes)
  /** Collects the body when there is no Content-Length. */
  const pieces: Uint8Array[] = []
  let size = 0
  body.on('data', (piece: Uint8Array) => {
    progress()
    if (size + piece.length <= bytes.length) bytes.set(piece, size)
    else pieces.push(piece)
    size += piece.length
  })
  await finished(body)
  if (size === expectedBytes) return bytes
  if (expectedBytes === 0) return new Uint8Array(Buffer.concat(pieces))
  throw invalidResponse(`it has ${size} of ${expectedBytes} bytes`)
}

/** DeleteObjects needs a checksum. The SDK sends CRC32, which older stores reject; all accept Content-MD5. */
function useContentMd5(request: unknown): void {
  const { headers, body } = request as { headers: Record<string, string>; body: string | Uint8Array }
  for (const name of Object.keys(headers))
    if (/^x-amz-(sdk-)?checksum-/i.test(name)) Reflect.deleteProperty(headers, name)
  headers['content-md5'] = createHash('md5').update(body).digest('base64')
}
