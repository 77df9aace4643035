/** Importing this module installs the native CRC-32C and codecs for the thread. Without them, portable code does the same work. */
import { crc32c, setNativeCrc32c } from '../bytes/crc32c.ts'
import { loadNativeLz4, loadNativeSnappy } from '../env/node/native-blocks.ts'
import { loadNativeCrc32c, loadNativeZstd, nativeGzip } from '../env/node/native.ts'
import { nativeBlockLoaders, setNativeCodec } from '../records/compression/native-codecs.ts'

/** Loads the native CRC-32C now. A client instead loads it at its first large batch. */
export function useNativeCrc32c(): void {
  setNativeCrc32c(loadNativeCrc32c())
}

setNativeCrc32c((bytes, seed) => {
  useNativeCrc32c()
  return crc32c(bytes, 0, bytes.length, seed)
})
setNativeCodec('gzip', nativeGzip)
setNativeCodec('zstd', loadNativeZstd())
nativeBlockLoaders.set('lz4', loadNativeLz4).set('snappy', loadNativeSnappy)
