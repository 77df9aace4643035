// The `millrace` command with a wall clock that SIGUSR2 steps by ten minutes, forwards and backwards in turn.
const { now } = Date
let stepMs = 0
Date.now = () => now() + stepMs
process.on('SIGUSR2', () => (stepMs = stepMs > 0 ? -600_000 : 600_000))
await import('../../dist/cli/main.js')
