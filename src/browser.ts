/**
 * Millrace for browsers: the client over WebSocket, bound to what a page or a worker has. Bundled without
 * dependencies (scripts/vite.browser.config.ts); it runs under a Content-Security-Policy without `unsafe-eval`.
 */
// Includes the types for `await using`. A browser project's default `lib` lacks them, and the client's declarations need them.
/// <reference lib="esnext.disposable" preserve="true" />
import { checkOptions } from './client/check-options.ts'
import { Client as PortableClient } from './client/client.ts'
import type { ClientOptions } from './client/client-options.ts'
import { browserEnv, type BrowserEnvOptions } from './env/browser/browser-env.ts'

/** The client for browsers and workers. It connects over WebSocket. */
export class Client extends PortableClient {
  /**
   * @param options - `bootstrap` is one or more `ws://` or `wss://` addresses.
   * @param environment - A logger, or a replacement for the global `WebSocket`.
   */
  constructor(options: ClientOptions, environment: BrowserEnvOptions = {}) {
    checkOptions('the environment of a client', environment, { logger: true, WebSocket: true })
    super(browserEnv(environment), options)
  }
}

export type { BrowserEnvOptions } from './env/browser/browser-env.ts'
export type { WebSocketConstructor, WebSocketLike } from './env/browser/browser-network.ts'
// Everything but `Client`, which this module defines for its platform.
export * from './client.ts'
