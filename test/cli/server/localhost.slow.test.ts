/** `millrace start` serves both addresses of `localhost`, unless it is given an address. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { reservePorts } from '../../support/free-ports.ts'
import { startMillrace } from '../../support/manual.ts'
import { withReason } from '../../support/programs.ts'
import { HAS_IPV6_LOOPBACK } from '../../support/systems.ts'
import { temporaryDirectory } from '../../support/temp-directory.ts'

async function accepts(host: string, port: number): Promise<boolean> {
  const socket = connect(port, host)
  onTestFinished(() => void socket.destroy())
  return once(socket, 'connect').then(
    () => true,
    () => false,
  )
}

describe.runIf(HAS_IPV6_LOOPBACK)(withReason('start', HAS_IPV6_LOOPBACK ? null : 'no IPv6'), () => {
  it.each([
    ['--port 0', [true]],
    ['--port 0 --brokers 2', [true, true]],
    ['--port 0 --processes 2', [true, true]],
    ['--port 0 --host 127.0.0.1', [false]],
    ['--port 0 --host 127.0.0.1 --brokers 2', [false, false]],
    ['--port 0 --set listeners.ipv6.loopback.enable=false', [false]],
  ])('%s serves ::1: %j', async (flags, expected) => {
    const directory = temporaryDirectory('localhost')
    const command = startMillrace(['start', '--data-dir', directory, '-o', 'json', ...flags.split(' ')])
    onTestFinished(async () => void (await command.kill('SIGTERM')))
    const place = JSON.parse(await command.line())
    const listeners = (place.brokers ?? [place]).map((broker) => broker.listeners[0])
    expect(listeners.map(({ host }) => host)).toEqual(expected.map(() => '127.0.0.1'))
    expect(await Promise.all(listeners.map(({ port }) => accepts('::1', port)))).toEqual(expected)
  })

  it('prints 127.0.0.1 if another program has the port on ::1', async () => {
    const [port] = await reservePorts(1)
    const other = createServer().listen(port, '::1')
    onTestFinished(() => void other.close())
    await once(other, 'listening')
    const command = startMillrace(['start', '--ephemeral', '--port', `${port}`])
    onTestFinished(async () => void (await command.kill('SIGTERM')))
    expect(await command.line((line) => line.includes('Try it'))).toContain(`-b 127.0.0.1:${port}`)
  })
})
