/**
 * Obtains the confirmation from a second node that a node needs before it deletes data based on its own clock or settings file.
 * See docs/development/retention-design.md.
 */
import type { ServiceDefinition } from '../../broker/service.ts'
import { DESCRIBE_RETENTION } from './node-reports.ts'
import { Retention } from './retention.ts'

export const retentionService: ServiceDefinition<{ readonly retention: Retention }, unknown, never> = {
  apis: {},
  calls: [DESCRIBE_RETENTION],
  topic: null,
  http: null,
  recovery: 'issues no numbers',
  create(env, node) {
    const retention = new Retention(env, node)
    node.logs.maintenance.guard = retention.logGuard
    node.localController.isOutvoted = (setting) => retention.isOutvoted(setting)
    return {
      parts: { retention },
      coordinator: null,
      stateKinds: [],
      metrics: () => [],
      start: () => retention.start(),
      apply: (delta) => retention.apply(delta),
      close: () => retention.close(),
    }
  },
}
