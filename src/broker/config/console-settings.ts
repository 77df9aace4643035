/** The setting of the web console. */
import { wordConfig } from '../../metadata/config-table.ts'

export const consoleSettingsShape = {
  consoleMode: wordConfig({
    name: 'console.mode',
    words: ['read-write', 'read-only', 'off'],
    fallback: 'read-write',
    update: 'read-only',
    documentation:
      'The web console on HTTP listeners. read-only removes the controls that change something, but does not restrict the user: only ACLs do.',
  }),
}
