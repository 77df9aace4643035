/** The settings of the HTTP gateway. */
import { booleanConfig, intConfig } from '../../metadata/config-table.ts'

export const gatewaySettingsShape = {
  isGatewayEnabled: booleanConfig({
    name: 'http.gateway.enable',
    fallback: 'false',
    update: 'read-only',
    documentation:
      'Accepts records by HTTP POST, and serves topics as server-sent events. Web pages must be in websocket.origins.',
  }),
  gatewayScanBytesMax: intConfig({
    name: 'http.gateway.scan.max.bytes',
    min: 1,
    fallback: String(256 * 1024 * 1024),
    update: 'read-only',
    documentation:
      'Bytes of other keys that an event stream may scan to catch up. It then gets a reset event, and continues with the newest records.',
  }),
}
