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
import { planConversion } from './conversion.ts';
import { isTemporaryRejection, operationCreation } from './requests.ts';

/** A conversion can wait for nodes, updates, budgets and other operations, and it is rare. So it is examined at this interval. */
const STEP_INTERVAL_MS = 1_000;

/** Creates the loop that starts a conversion for each service whose volumes are not where its label wants them. */
export function conversionLoop(): Loop {
  const keys = new Worklist<string>('conversion');
  // The end of a revision can take a volume out of the pool, although none of its writers changes.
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
  const { records } = conversion;
  const node = view.get('node', records[0].NodeID);
  // The node has not yet reported where an unmarked volume is.
  if (node?.Status.State !== 'ready' || records.some(({ State }) => State !== 'marked')) return waiting;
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
