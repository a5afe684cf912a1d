/** Reads and writes the two kinds of objects that have a deployment: stacks and operations. Their IDs never collide. */
import type { StackOperation, StoredStack } from '../../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../../store/index.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';

export function isOperation(stack: StoredStack): stack is StackOperation {
  return stack.Operation !== undefined;
}

export function allDeployments(view: View): StoredStack[] {
  return [...view.list('stack'), ...view.list('operation')];
}

export function findDeployment(view: View, id: string): StoredStack | undefined {
  return view.get('stack', id) ?? view.get('operation', id);
}

export function changedDeployments({ changes }: Commit): string[] {
  return changes.flatMap(({ table, id }) => (table === 'stack' || table === 'operation' ? [id] : []));
}

/** Returns the write of a changed stack or operation. It fails if the stored one has changed since it was read. */
export function putDeployment(stack: StoredStack): Transaction {
  return isOperation(stack) ? putIfUnchanged('operation', stack) : putIfUnchanged('stack', stack);
}

/** Returns the operations in progress, oldest first. */
export function operationsInProgress(view: View): StackOperation[] {
  const active = [...view.list('operation')].filter(({ Deployment }) => Deployment.Phase !== 'ended');
  return active.sort((a, b) => a.Operation.Number - b.Operation.Number);
}

export function nextOperationNumber(view: View): number {
  return Math.max(0, ...Array.from(view.list('operation'), ({ Operation }) => Operation.Number)) + 1;
}
