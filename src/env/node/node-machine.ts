/** Names this machine, without the parts that change when its container or pod is replaced. */
import { readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { stableHostName, type Machine } from '../machine.ts'

export function describeMachine(): Machine {
  return machineOf(hostname(), readResolverConfig())
}

/** @param resolverConfig - The text of `/etc/resolv.conf`. It names a pod's namespace even if no service account is mounted. */
export function machineOf(hostName: string, resolverConfig: string): Machine {
  const namespace = /^search\s+([^.\s]+\.svc\.\S+)/m.exec(resolverConfig)?.[1] ?? ''
  return { name: stableHostName(hostName, namespace !== ''), namespace }
}

function readResolverConfig(): string {
  try {
    return readFileSync('/etc/resolv.conf', 'utf8')
  } catch {
    return '' // Windows has no such file, and every pod can read its own.
  }
}
