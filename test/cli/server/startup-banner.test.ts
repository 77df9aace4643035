/** The sample commands of `millrace start` go to the broker that it has started. */
import { PassThrough } from 'node:stream'
import { text } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { printClusterPlace } from '../../../cli/server/startup-banner.ts'
import { Terminal } from '../../../cli/terminal/terminal.ts'
import { runCommand } from '../../support/run-command.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

it('names the default address if commands would go elsewhere', async () => {
  const home = { XDG_CONFIG_HOME: temporaryDirectory('banner') }
  const sampleWith = async (environment) => {
    const stream = new PassThrough()
    const listeners = [{ port: 9092, bootstrap: 'localhost:9092', url: null }]
    await printClusterPlace({ out: new Terminal(stream, {}), environment }, [{ listeners }], 'data')
    return /topic create events.*/.exec(await text(stream.end()))[0]
  }
  const explicit = 'topic create events -b localhost:9092'
  expect(await sampleWith(home)).toBe('topic create events')
  expect(await sampleWith({ ...home, MILLRACE_BOOTSTRAP: 'prod:9092' })).toBe(explicit)
  for (const line of ['profile set prod -b prod:9092', 'profile use prod'])
    await runCommand(line.split(' '), '', home)
  expect(await sampleWith(home)).toBe(explicit)
})
