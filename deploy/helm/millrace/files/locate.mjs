// Runs before the broker of a pod. It finds what the chart cannot know when it is rendered, the pod's rack and its addresses outside the
// cluster, and writes them as shell variables. templates/_locate.tpl makes the plan.
import { readFileSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

const REQUEST_MS = 10_000
const POLL_MS = 2000
/** After this time the container fails, which makes the wait visible, and the kubelet starts it again. */
const LOAD_BALANCER_MS = 300_000

const { PLAN, POD_INDEX, NODE_NAME, NODE_IP, IN_CLUSTER_LISTENERS } = process.env
const plan = JSON.parse(PLAN)

try {
  const variables = {}
  if (plan.rackLabel !== '') variables.MILLRACE_BROKER_RACK = await rack()
  if (plan.listeners.length > 0) {
    const outside = await Promise.all(plan.listeners.map(advertised))
    variables.MILLRACE_ADVERTISED_LISTENERS = [IN_CLUSTER_LISTENERS, ...outside].join(',')
  }
  const lines = Object.entries(variables).map(
    ([name, value]) => `export ${name}='${value.replaceAll("'", "'\\''")}'\n`,
  )
  writeFileSync(plan.output, lines.join(''))
  process.stdout.write(lines.join(''))
} catch (error) {
  console.error(error.message)
  process.exit(1)
}

async function rack() {
  const value = (await read(`nodes/${NODE_NAME}`)).metadata.labels?.[plan.rackLabel]
  if (value) return value
  throw new Error(
    `Cannot find the rack: node ${NODE_NAME} has no label ${plan.rackLabel}. Label the node, or change rack.nodeLabel`,
  )
}

async function advertised(listener) {
  const { name, type, host, port } = listener
  const service = `${listener.service}-${POD_INDEX}`
  const isNodePort = type === 'NodePort'
  const address =
    host?.replaceAll('{pod}', POD_INDEX) ||
    (await (isNodePort ? nodeAddress(listener) : loadBalancerAddress(service)))
  const bracketed = address.includes(':') && !address.startsWith('[') ? `[${address}]` : address
  return `${name}://${bracketed}:${isNodePort ? await nodePort(listener, service) : port}`
}

async function nodePort({ nodePort: first }, service) {
  if (first) return first + 1 + Number(POD_INDEX) * plan.processes
  return (await readService(service)).spec.ports[0].nodePort
}

async function nodeAddress({ nodeAddressType }) {
  if (!nodeAddressType) return NODE_IP
  const { status } = await read(`nodes/${NODE_NAME}`)
  const found = status.addresses.find(({ type }) => type === nodeAddressType)
  if (found !== undefined) return found.address
  throw new Error(
    `Cannot find the outside address: node ${NODE_NAME} has no ${nodeAddressType}. Change nodeAddressType, or set host`,
  )
}

async function loadBalancerAddress(service) {
  for (let waitedMs = 0; waitedMs < LOAD_BALANCER_MS; waitedMs += POLL_MS) {
    const [ingress] = (await readService(service)).status?.loadBalancer?.ingress ?? []
    if (ingress?.hostname || ingress?.ip) return ingress.hostname || ingress.ip
    if (waitedMs === 0) console.log(`Waiting for the load balancer of Service ${service}`)
    await sleep(POLL_MS)
  }
  throw new Error(
    `Cannot find the outside address: Service ${service} has no load balancer. See its events, or use the type NodePort`,
  )
}

function readService(name) {
  return read(`namespaces/${plan.namespace}/services/${name}`)
}

async function read(path) {
  const file = (name) => readFileSync(join(plan.credentials, name), 'utf8')
  const options = {
    host: process.env.KUBERNETES_SERVICE_HOST,
    port: process.env.KUBERNETES_SERVICE_PORT,
    path: `/api/v1/${path}`,
    ca: file('ca.crt'),
    headers: { authorization: `Bearer ${file('token')}` },
    signal: AbortSignal.timeout(REQUEST_MS),
  }
  try {
    const response = await new Promise((resolve, reject) => get(options, resolve).on('error', reject))
    const body = JSON.parse(await text(response))
    if (response.statusCode !== 200) throw new Error(body.message)
    return body
  } catch (cause) {
    throw new Error(`Cannot read ${path} from the Kubernetes API: ${cause.message}`, { cause })
  }
}
