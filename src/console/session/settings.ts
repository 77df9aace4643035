/** The settings that the broker writes into the page. */
import type { SaslPasswordOptions, SaslTokenOptions } from '../../browser.ts'

export type Mechanism = (SaslPasswordOptions | SaslTokenOptions)['mechanism']

export interface Settings {
  readonly isReadOnly: boolean
  readonly webSocketPath: string
  /** Whether the page was loaded from an address that a broker advertises. */
  readonly isAdvertised: boolean
  /** Empty if the listener needs no sign-in. */
  readonly mechanisms: readonly Mechanism[]
}

export function readSettings(root: HTMLElement): Settings {
  return JSON.parse(decodeURIComponent(root.dataset['settings']!)) as Settings
}
