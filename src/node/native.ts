/**
 * Hands what this machine has in native code to the folders that have it in JavaScript: CRC-32C, gzip, zstd. Loading
 * this module does it, once for the process; results are the same with and without, only the speed differs.
 */
import { crc32c, setNativeCrc32c } from '../bytes/crc32c.ts'
import { loadNativeCrc32c, loadNativeZstd, nativeGzip } from '../env/node/native.ts'
import { setNativeCodec } from '../records/compression/native-codecs.ts'

/** Loads the native checksum now. A client leaves that to its first large batch. */
export function useNativeCrc32c(): void {
  setNativeCrc32c(loadNativeCrc32c())
}

setNativeCrc32c((bytes, seed) => {
  useNativeCrc32c()
  return crc32c(bytes, 0, bytes.length, seed)
})
setNativeCodec('gzip', nativeGzip)
setNativeCodec('zstd', loadNativeZstd())
