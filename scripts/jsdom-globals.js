// Globals that Jest's jsdom environment lacks. The CommonJS bundles use these instead, and change no global.

/** @param {string} name */
const builtin = (name) => globalThis.process?.getBuiltinModule?.(name) ?? {}

export const TextEncoder = globalThis.TextEncoder ?? builtin('node:util').TextEncoder
export const TextDecoder = globalThis.TextDecoder ?? builtin('node:util').TextDecoder
export const crypto =
  globalThis.crypto?.subtle === undefined
    ? (builtin('node:crypto').webcrypto ?? globalThis.crypto)
    : globalThis.crypto
export const MessageChannel = globalThis.MessageChannel ?? builtin('node:worker_threads').MessageChannel
