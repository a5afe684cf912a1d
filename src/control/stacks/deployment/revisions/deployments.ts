/** Reads and writes the two kinds of objects that have a deployment: stacks and operations. Their IDs never collide. */
import { compareTimestamps, type StackOperation, type StoredStack, stackId } from '../../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../../store/index.ts';
import { putIfUnchanged } from '../../../runtime/writes.ts';
import { latestRecord } from './lookup.ts';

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

/** The keys of a leader job that examines each stack whenever it changes. */
export const stackKeys = {
  keys: (view: View) => Array.from(view.list('stack'), ({ ID }) => ID),
  changedKeys: ({ changes }: Commit) => changes.flatMap(({ table, id }) => (table === 'stack' ? [id] : [])),
};

/** Returns the write of a changed stack or operation. It fails if the stored one has changed since it was read. */
export function putDeployment(stack: StoredStack): Transaction {
  return isOperation(stack) ? putIfUnchanged('operation', stack) : putIfUnchanged('stack', stack);
}

/** Returns the operations in progress, oldest first. */
export function operationsInProgress(view: View): StackOperation[] {
  const active = [...view.list('operation')].filter(({ Deployment }) => Deployment.Phase !== 'ended');
  return active.sort((a, b) => a.Operation.Number - b.Operation.Number);
}

/**
 * Returns the operations that a user who waits for a stack needs, oldest first: those in progress, or else the one that
 * changed the stack last. It returns none if a deployment did.
 */
export function latestOperations(view: View, name: string): StackOperation[] {
  const isOfStack = ({ Operation }: StackOperation) => Operation.Stacks.includes(name);
  const active = operationsInProgress(view).filter(isOfStack);
  if (active.length > 0) return active;
  const ended = [...view.list('operation')].filter(isOfStack);
  const newest = ended.sort((a, b) => a.Operation.Number - b.Operation.Number).at(-1);
  const stack = view.get('stack', stackId(name));
  if (newest === undefined || stack === undefined || stack.Deployment.Phase !== 'ended') return [];
  const isAfterDeployment = compareTimestamps(latestRecord(newest).CreatedAt, latestRecord(stack).CreatedAt) > 0;
  return isAfterDeployment ? [newest] : [];
}

export function nextOperationNumber(view: View): number {
  return Math.max(0, ...Array.from(view.list('operation'), ({ Operation }) => Operation.Number)) + 1;
}
