import { assert, type Instant } from '../base/index.ts';
import { concernsMembers } from '../control/index.ts';
import type { Node, NodeId } from '../model/index.ts';
import type { Change, Transaction, View } from '../store/index.ts';

/** The epoch that a survivor begins. By the second of the wall clock: one state may be taken up again more than once, and the last one counts. */
export function epochAfter(epoch: number, now: Instant): number {
  return Math.max(epoch + 1, Math.floor(now / 1_000));
}

/**
 * What the survivor of a lost majority writes before it decides anything else. With a new epoch no agent listens to a former manager any more,
 * and those that come back find that they are workers.
 */
export function takeOver(view: View, survivor: NodeId, Epoch: number): Transaction {
  const cluster = view.cluster();
  assert(cluster, 'a manager that survives has the state of its cluster');
  const { Internal } = cluster;
  const changes: Change[] = [
    { kind: 'put', table: 'cluster', object: { ...cluster, Internal: { ...Internal, Epoch } } },
  ];
  for (const node of view.list('node')) {
    if (node.ID === survivor) changes.push(...givenRole(node, 'manager'));
    else if (concernsMembers(node)) changes.push(...givenRole(node, 'worker'));
  }
  return { preconditions: [], changes };
}

function givenRole(node: Node, Role: 'manager' | 'worker'): Change[] {
  const { ManagerStatus, ...rest } = node;
  const object = {
    ...rest,
    Spec: { ...node.Spec, Role },
    Internal: { ...node.Internal, Role },
    ...(Role === 'manager' && ManagerStatus && { ManagerStatus }),
  };
  return [{ kind: 'put', table: 'node', object, ...(node.Spec.Role !== Role && { newVersion: true }) }];
}
