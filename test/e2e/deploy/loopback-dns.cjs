/* eslint-disable @typescript-eslint/no-require-imports -- `node --require` loads only CommonJS. */
/**
 * Stands in for the DNS of Kubernetes or Compose. Load it with `node --require` and LOOPBACK_HOSTS, a JSON object from
 * name to address, or call `resolveNames`. Any other name fails, so no query leaves the machine.
 */
const dns = require('node:dns')
const { isIP } = require('node:net')

/** Returns a function that restores the resolver. */
function resolveNames(hosts) {
  const { lookup } = dns
  dns.lookup = (name, ...rest) => {
    const address = isIP(name) === 0 ? { localhost: '127.0.0.1', ...hosts }[name] : name
    if (address !== undefined) lookup(address, ...rest)
    else process.nextTick(rest.at(-1), Object.assign(new Error(`No host ${name}`), { code: 'ENOTFOUND' }))
  }
  return () => void (dns.lookup = lookup)
}

if (process.env.LOOPBACK_HOSTS !== undefined) resolveNames(JSON.parse(process.env.LOOPBACK_HOSTS))
module.exports = { resolveNames }
