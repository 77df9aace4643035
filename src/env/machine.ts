/** The names of the machine that a process runs on. They survive a restart, and the replacement of a container or a pod. */
export interface Machine {
  /** The host name, without any part that a container runtime or Kubernetes generates. Empty if nothing is left. */
  readonly name: string
  /** In a Kubernetes pod, the DNS domain of its namespace, such as `production.svc.cluster.local`. Otherwise empty. */
  readonly namespace: string
}

const CONTAINER_ID = /^[0-9a-f]{12}$/
/** What a Deployment, a DaemonSet or a Job appends to the names of its pods. Kubernetes generates it from this alphabet. */
const POD_SUFFIX = /(-[bcdfghj-np-tv-xz24-9]{6,10})?-[bcdfghj-np-tv-xz24-9]{5}$/

/** A host name without the part that a container runtime or Kubernetes generates. */
export function stableHostName(name: string, isPod: boolean): string {
  return name.replace(isPod ? POD_SUFFIX : CONTAINER_ID, '')
}
