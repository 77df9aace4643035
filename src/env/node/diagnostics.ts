/** The diagnostics port over `node:diagnostics_channel`. Every channel name starts with `millrace:`. */
import { channel, tracingChannel } from 'node:diagnostics_channel'
import type { Diagnostics, MessageChannel } from '../diagnostics.ts'

const channels = new Map<string, MessageChannel>()

export const nodeDiagnostics: Diagnostics = {
  send: tracingChannel('millrace:send'),
  process: tracingChannel('millrace:process'),
  processBatch: tracingChannel('millrace:processBatch'),
  channel(name) {
    let found = channels.get(name)
    if (found === undefined) {
      found = channel(`millrace:${name}`)
      channels.set(name, found)
    }
    return found
  },
}
