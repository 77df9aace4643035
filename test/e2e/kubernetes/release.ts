/** A release of the chart named `millrace`, in a namespace that enforces the strictest Pod Security standard. */
import { expect, vi } from 'vitest'
import { createAuthority, issueCertificate } from '../../../src/env/node/tls/local-ca.ts'
import type { RdkafkaConfig } from '../../support/librdkafka.ts'
import { PATIENTLY, Shell } from './test-node.ts'

export const CHART = 'deploy/helm/millrace'
export const SECURED = { tls: { secretName: 'certificate' }, auth: { enabled: true } }
export const OPEN = { auth: { enabled: false } }
/** So that several releases fit on two cores. */
export const SMALL = { resources: { requests: { cpu: '50m', memory: '256Mi' } } }
/** For tests that measure no pause. */
export const QUICK = { ...SMALL, dnsCacheSeconds: 0 }

export class Release {
  readonly namespace: string
  readonly shell: Shell

  private constructor(namespace: string) {
    this.namespace = namespace
    this.shell = new Shell(namespace)
  }

  /** Creates the namespace, without what an earlier run has left there, and installs nothing. */
  static async prepare(namespace: string): Promise<Release> {
    const release = new Release(namespace)
    await release.shell.checkOut(['deploy'])
    await release.shell.succeed(`
      kubectl delete namespace ${namespace} --ignore-not-found
      kubectl create namespace ${namespace}
      kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=restricted`)
    return release
  }

  get host(): string {
    return `millrace.${this.namespace}.svc.cluster.local`
  }

  kubectl(args: string, input?: string): Promise<string> {
    return this.shell.succeed(`kubectl -n ${this.namespace} ${args}`, input)
  }

  async get(what: string) {
    return JSON.parse(await this.kubectl(`get ${what} --output json`))
  }

  /** Runs a sample of the manual, which is written for the namespace `data`. */
  follow(sample: string): Promise<string> {
    return this.shell.succeed(sample.replace(/(?<=-n |--namespace |\.)data\b/g, this.namespace))
  }

  /** Runs Helm, which may fail. */
  helm(args: string, values: object = {}) {
    return this.shell.attempt(`helm ${args} --namespace ${this.namespace} --values -`, JSON.stringify(values))
  }

  async install(values: object): Promise<void> {
    await this.#change(`install millrace ${CHART}`, { ...OPEN, ...values })
  }

  /** Changes some values, and keeps the others. */
  async upgrade(values: object, flags = ''): Promise<void> {
    await this.#change(`upgrade millrace ${CHART} --reset-then-reuse-values ${flags}`, values)
  }

  /** Tries an upgrade that must fail without touching a pod. Returns what Helm said. */
  async expectRejection(values: object): Promise<string> {
    const stateOf = async () => ({
      spec: (await this.get('statefulset/millrace')).spec,
      pods: (await this.pods()).map(({ uid, isStopping }) => ({ uid, isStopping })),
    })
    const before = await stateOf()
    const { code, out, err } = await this.helm(`upgrade millrace ${CHART} --reset-then-reuse-values`, values)
    expect(code, out).not.toBe(0)
    expect(await stateOf()).toEqual(before)
    return out + err
  }

  /** What the check before the last upgrade printed, if it failed. */
  checkLog(): Promise<string> {
    return this.kubectl('logs job/millrace-check')
  }

  /** The brokers' pods, in order. */
  async pods() {
    const { items } = await this.get('pods --selector statefulset.kubernetes.io/pod-name')
    return items.map(({ metadata, status }) => ({
      name: metadata.name,
      uid: metadata.uid,
      isStopping: metadata.deletionTimestamp !== undefined,
      isReady: status.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') ?? false,
      restartCount: status.containerStatuses?.[0].restartCount ?? 0,
      lastExit: status.containerStatuses?.[0].lastState.terminated,
    }))
  }

  async untilRolledOut(): Promise<void> {
    await this.kubectl('rollout status statefulset/millrace --timeout 12m')
    const { replicas } = (await this.get('statefulset/millrace')).spec
    await vi.waitFor(async () => {
      const states = (await this.pods()).map(({ isReady, isStopping }) => isReady && !isStopping)
      expect(states).toEqual(Array(replicas).fill(true))
    }, PATIENTLY)
  }

  /** Runs the command in pod 0, with the flags that the manual gives for the release's values. */
  async millrace(args: string, port = 9092): Promise<string> {
    const { tls, auth } = await this.#values()
    const flags = [
      `-b ${this.host}:${port}`,
      tls?.secretName ? '--tls-ca /etc/millrace/tls/ca.crt' : '',
      tls?.clientAuth === 'required' ? '--tls-cert /etc/millrace/tls/tls.crt' : '',
      tls?.clientAuth === 'required' ? '--tls-key /etc/millrace/tls/tls.key' : '',
      auth?.enabled ? '--username admin' : '',
    ]
    const password = auth?.enabled ? 'MILLRACE_PASSWORD="$ADMIN_PASSWORD"' : ''
    return this.kubectl(`exec millrace-0 -- bash -c '${password} millrace ${args} ${flags.join(' ')}'`)
  }

  async brokers() {
    return JSON.parse(await this.millrace('broker list -o json'))
  }

  async untilHealthy(): Promise<void> {
    await this.untilRolledOut()
    await vi.waitFor(() => this.millrace('cluster health'), { ...PATIENTLY, interval: 5000 })
  }

  /** Creates the Secret of `SECURED`, for the names that the manual lists. */
  async createCertificate(otherHosts: readonly string[] = []): Promise<void> {
    const authority = await createAuthority()
    const hosts = [this.host, `*.millrace-headless.${this.namespace}.svc.cluster.local`, ...otherHosts]
    const { cert, key } = await issueCertificate(authority, 'CN=broker', { hosts })
    const stringData = { 'tls.crt': cert, 'tls.key': key, 'ca.crt': authority.cert }
    await this.create({ apiVersion: 'v1', kind: 'Secret', metadata: { name: 'certificate' }, stringData })
  }

  async create(object: object): Promise<void> {
    await this.kubectl('create --filename -', JSON.stringify(object))
  }

  async secret(name: string, key: string): Promise<string> {
    return atob((await this.get(`secret/${name}`)).data[key])
  }

  /** The settings of librdkafka for the user admin over TLS. */
  async login(secretName = 'certificate'): Promise<RdkafkaConfig> {
    return {
      'security.protocol': 'SASL_SSL',
      'ssl.ca.pem': await this.secret(secretName, 'ca.crt'),
      'sasl.mechanism': 'SCRAM-SHA-256',
      'sasl.username': 'admin',
      'sasl.password': await this.secret('millrace', 'admin-password'),
    }
  }

  /** The settings of librdkafka for a release that is plain or `SECURED`. */
  async clientConfig(): Promise<RdkafkaConfig> {
    const { auth } = await this.#values()
    return { 'bootstrap.servers': `${this.host}:9092`, ...(auth?.enabled ? await this.login() : {}) }
  }

  /** Prints what explains a failure. */
  async report(): Promise<void> {
    const { out } = await this.shell.attempt(`
      kubectl -n ${this.namespace} get pods --output wide
      kubectl -n ${this.namespace} events --types Warning | tail -n 10
      kubectl -n ${this.namespace} logs --selector app.kubernetes.io/instance=millrace --prefix --tail 10 | cut -c -400`)
    console.log(out)
  }

  /** Returns when its pods are gone, so that the next release has the processor. */
  async remove(): Promise<void> {
    await this.kubectl('delete statefulsets,deployments,jobs --all --cascade=orphan')
    await this.kubectl('delete pods --all --grace-period 1')
    await this.shell.succeed(`kubectl delete namespace ${this.namespace} --wait=false`)
  }

  async #change(args: string, values: object): Promise<void> {
    const { code, err } = await this.helm(args, values)
    expect(code, err).toBe(0)
    await this.untilRolledOut()
  }

  async #values() {
    const script = `helm get values millrace --namespace ${this.namespace} --output json`
    return JSON.parse(await this.shell.succeed(script)) ?? {}
  }
}
