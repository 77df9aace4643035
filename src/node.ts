/** The client for Node without the broker, for applications that are bundled. Its classes are those of `millrace`. */
export { Client } from './node/client.ts'
export type { NodeClientOptions } from './node/client.ts'
export { createToken } from './node/create-token.ts'
export type { TokenOptions } from './node/create-token.ts'
export { NetworkError, silentLogger } from './env/index.ts'

// Everything but `Client`, which this module defines for its platform.
export * from './client.ts'
