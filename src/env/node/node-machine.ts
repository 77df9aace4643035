/** Names this machine, without the parts that change when its container or pod is replaced. */
import { readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import type { Machine } from '../machine.ts'

const CONTAINER_ID = /^[0-9a-f]{12}$/
/** What a Deployment, a DaemonSet or a Job appends to the names of its pods. Kubernetes generates it from this alphabet. */
const POD_SUFFIX = /(-[bcdfghj-np-tv-xz24-9]{6,10})?-[bcdfghj-np-tv-xz24-9]{5}$/

export function describeMachine(): Machine {
  return machineOf(hostname(), readResolverConfig())
}

/** @param resolverConfig - The text of `/etc/resolv.conf`. It names a pod's namespace even if no service account is mounted. */
export function machineOf(hostName: string, resolverConfig: string): Machine {
  const namespace = /^search\s+([^.\s]+\.svc\.\S+)/m.exec(resolverConfig)?.[1] ?? ''
  return { name: hostName.replace(namespace === '' ? CONTAINER_ID : POD_SUFFIX, ''), namespace }
}

function readResolverConfig(): string {
  try {
    return readFileSync('/etc/resolv.conf', 'utf8')
  } catch {
    return '' // Windows has no such file, and every pod can read its own.
  }
}
