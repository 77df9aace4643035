/** Request latency by API. The labels come from the protocol's table of APIs, so no client can add series. */
import { DurationHistogram } from '../../base/duration-histogram.ts'
import type { ApiName } from '../../protocol/apis.ts'
import { histogramSamples, type MetricFamily } from '../../base/metric-family.ts'

/**
 * Whether a request came from a client or another node. The two are measured separately, so that followers' long polls do not
 * hide consumers' fetch latency.
 */
export type RequestOrigin = 'client' | 'peer'

export class RequestDurations {
  readonly #byOrigin: Readonly<Record<RequestOrigin, Map<ApiName, DurationHistogram>>> = {
    client: new Map(),
    peer: new Map(),
  }

  /** Returns an API's histogram, and creates it at the first request. Data plane. */
  histogramOf(origin: RequestOrigin, api: ApiName): DurationHistogram {
    const byApi = this.#byOrigin[origin]
    let histogram = byApi.get(api)
    if (histogram === undefined) {
      histogram = new DurationHistogram()
      byApi.set(api, histogram)
    }
    return histogram
  }

  family(): MetricFamily {
    return {
      name: 'millrace_request_duration_seconds',
      type: 'histogram',
      help: 'Time from decoding a request until its response is encoded.',
      samples: Object.entries(this.#byOrigin).flatMap(([origin, byApi]) =>
        [...byApi].flatMap(([api, histogram]) => histogramSamples(histogram, { api, origin })),
      ),
    }
  }
}
