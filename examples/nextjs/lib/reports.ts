// The queue, which the web server and the worker share.
import { Client } from 'millrace'

export interface ReportRequest {
  readonly title: string
  readonly pages: number
}

export interface Report {
  readonly summary: string
}

const { BOOTSTRAP = 'localhost:9092', BROKER_TLS, BROKER_USER = 'app', BROKER_PASSWORD = '' } = process.env

// `next dev` reloads modules, and each copy would keep its connections.
const shared = globalThis as { millrace?: Client }
export const client = (shared.millrace ??= new Client({
  bootstrap: BOOTSTRAP,
  tls: BROKER_TLS === 'true',
  // A function, so that `next build` can load this module without a password.
  getSasl: () => ({ mechanism: 'SCRAM-SHA-256', username: BROKER_USER, password: BROKER_PASSWORD }),
}))

export const reports = client.jobs<ReportRequest, Report>('reports', {
  outcomes: true,
  deliveryLimit: 3,
  // In an outage, a request fails after a few seconds instead of two minutes.
  lineTimeoutMs: 5000,
  deliveryTimeoutMs: 5000,
})
