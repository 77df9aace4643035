/** Mutants of the balancer, of growing internal topics and of dedicated controllers. */
import type { PlantedBug } from '../planted-bug.ts'

function caughtBy(invariant: string, name: string): Pick<PlantedBug, 'breaks' | 'scenarios' | 'catcher'> {
  return {
    breaks: [invariant],
    scenarios: [],
    catcher: { test: { file: 'test/sim/scenarios/controller/balancer.test.ts', name } },
  }
}

export const BALANCER_BUGS: readonly PlantedBug[] = [
  {
    id: 'balancer-not-resumed',
    file: 'src/controller/balancer/balancer.ts',
    find: 'isExhausted || (isDue && this.#waiting === null)',
    replace: 'isExhausted',
    what: 'a new controller does not plan the rest of the run',
    ...caughtBy('B2', 'resumes after its controller dies'),
  },
  {
    id: 'balancer-drops-replicas-at-once',
    file: 'src/controller/balancer/run-steps.ts',
    find: 'startReassignment(partition, move.to, image)',
    replace:
      '{ replicas: move.to, isr: partition.isr.filter((id) => id === partition.leader && move.to.includes(id)) }',
    what: 'a move replaces the replicas before the new ones are in sync',
    ...caughtBy('B1', 'resumes after its controller dies'),
  },
  {
    id: 'balancer-unthrottled',
    file: 'src/broker/partitions/replication-throttles.ts',
    find: 'partition.moveThrottle = isThrottled ?',
    replace: 'partition.moveThrottle = false ?',
    what: 'the balancer copies at full speed',
    ...caughtBy('B3', 'copies at its throttle'),
  },
  {
    id: 'balancer-throttles-new-records',
    file: 'src/replication/move-throttle.ts',
    find: 'free === 0 ? bytes : bytes * (1 - free / offsetCount)',
    replace: 'bytes',
    what: 'the copy of a busy partition never catches up',
    ...caughtBy('B4', 'written faster than the throttle'),
  },
  {
    id: 'balancer-ignores-filling-target',
    file: 'src/controller/balancer/balancer.ts',
    find: 'isDue && run.moves.length > 0',
    replace: 'false',
    what: 'a run goes on although its target has filled up',
    ...caughtBy('B5', "stops when a target's disk fills during the run"),
  },
  {
    id: 'internal-min-isr-without-spare',
    file: 'src/controller/internal-topics.ts',
    find: 'partition.isr.length > minIsr',
    replace: 'partition.isr.length >= minIsr',
    what: 'the minimum ISR rises with the second replica, so that either failure stops transactions',
    ...caughtBy('B6', 'internal topics gain replicas'),
  },
  {
    id: 'dedicated-controller-counts-as-broker',
    file: 'src/broker/coordinator/internal-topic.ts',
    find: 'for (const nodeId of image.dedicatedControllers) known.delete(nodeId)',
    replace: '',
    what: 'internal topics wait for brokers that are dedicated controllers',
    ...caughtBy('B7', 'hold no replicas'),
  },
  {
    id: 'balancer-move-raises-min-isr',
    file: 'src/broker/partitions/partition-registry.ts',
    find: 'isBalancing(this.#image, state) ? minIsrWhileBalancing(minInsyncReplicas, state) : minInsyncReplicas',
    replace: 'minInsyncReplicas',
    what: 'a single replica rejects writes while it moves, and is copied at full speed',
    ...caughtBy('B8', 'throttles a single replica'),
  },
  {
    id: 'balancer-min-isr-disagrees',
    file: 'src/controller/partition-change.ts',
    find: 'isBalancing?.(partition) === true',
    replace: 'false',
    what: 'the controller keeps a new replica eligible while the leader commits without it',
    ...caughtBy('B8', 'does not keep a new replica eligible'),
  },
]
