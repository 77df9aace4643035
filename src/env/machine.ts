/** The names of the machine that a process runs on. They survive a restart, and the replacement of a container or a pod. */
export interface Machine {
  /** The host name, without any part that a container runtime or Kubernetes generates. Empty if nothing is left. */
  readonly name: string
  /** In a Kubernetes pod, the DNS domain of its namespace, such as `production.svc.cluster.local`. Otherwise empty. */
  readonly namespace: string
}
