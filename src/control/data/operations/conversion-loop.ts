/** Starts the conversions of volumes between plain directories and their node's btrfs pool. */
import { RucheError } from '../../../base/index.ts';
import { newId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isRolling } from '../../replicas/tasks/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { allOf, unchanged } from '../../runtime/writes.ts';
import { conversionState } from '../../volumes/records/index.ts';
import { planConversion, withRelatedVolumes } from './conversion.ts';
import { isTemporaryRejection, operationCreation } from './requests.ts';

/**
 * How often a pending conversion is examined. It can wait for nodes, updates, availability budgets and other
 * operations, and it is rare, so polling is simpler than watching all of those.
 */
const STEP_INTERVAL_MS = 1_000;

/**
 * Creates the loop that converts volumes: it copies a volume into its node's btrfs pool when a service needs snapshots
 * of it, and back to a plain directory when none does.
 */
export function conversionLoop(): Loop {
  const keys = new Worklist<string>('conversion');
  // When a deployment finishes, a volume may no longer need the pool, although none of the services that write to it
  // changes.
  const stacks = new Set<string>();
  const loop = keyedLoop({
    name: 'conversion',
    keys,
    start: (view) => eachInSteps(view.list('service'), ({ ID }) => keys.mark(ID)),
    mark({ table, id, before, after }) {
      if (table === 'stack' && after !== undefined && before?.History !== after.History) stacks.add(after.Spec.Name);
      if (table === 'service') keys.mark(id);
      if (table === 'volumeRecord') for (const { ServiceID } of after?.Claims ?? []) keys.mark(ServiceID);
    },
    decide,
  });
  return {
    ...loop,
    reconcile(view, context) {
      for (const name of stacks) for (const { ID } of view.find('service', 'stack', name)) keys.mark(ID);
      stacks.clear();
      return loop.reconcile(view, context);
    },
    dependsOn: ({ table }) => table === 'service' || table === 'volumeRecord' || table === 'stack',
  };
}

function decide(view: View, id: string, { now, random }: LoopContext): Decision {
  const service = view.get('service', id);
  if (service === undefined) return settled;
  const conversion = conversionState(view, service);
  if (conversion.state === 'done') return settled;
  const waiting = { transactions: [], recheckAt: now + STEP_INTERVAL_MS };
  if (conversion.state !== 'due' || isRolling(service)) return waiting;
  const node = view.get('node', conversion.records[0].NodeID);
  // Wait until the node has marked each volume with its record. Until then, it has not reported whether the volume is
  // in the pool.
  if (node?.Status.State !== 'ready' || conversion.records.some(({ State }) => State !== 'marked')) return waiting;
  const records = withRelatedVolumes(view, node, conversion.records);
  try {
    const creation = operationCreation(view, newId(random), planConversion(view, service, node, records), now);
    const preconditions = [
      unchanged('service', service),
      ...records.map((record) => unchanged('volumeRecord', record)),
    ];
    return { ...waiting, transactions: [allOf([creation, { preconditions, changes: [] }])] };
  } catch (error) {
    if (error instanceof RucheError && isTemporaryRejection(error)) return waiting;
    throw error;
  }
}
