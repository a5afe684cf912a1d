import { unreachable } from '../base/index.ts';
import type { Node, Task } from '../model/index.ts';
import type { Assign, Precondition, Transaction } from './change.ts';
import type { Contents } from './contents.ts';

/** What an assignment names, found while its preconditions were checked: a look-up among a million tasks is what it costs most. */
export interface Found {
  readonly tasks: Task[];
  readonly nodes: Node[];
}

/**
 * The first precondition of a transaction that does not hold on what the store has now, those that its assignments bring included.
 * Tasks and nodes of these are added to `found`, in order.
 */
export function firstBroken(
  contents: Contents,
  { preconditions, changes }: Transaction,
  found: Found,
): Precondition | undefined {
  for (const precondition of preconditions) if (!holds(contents, precondition)) return precondition;
  for (const change of changes) {
    const broken = change.kind === 'assign' ? brokenBy(contents, change, found) : undefined;
    if (broken !== undefined) return broken;
  }
  return undefined;
}

function brokenBy({ rows }: Contents, { places }: Assign, { tasks, nodes }: Found): Precondition | undefined {
  for (const { taskId, revision, nodeId } of places) {
    const task = rows.task.get(taskId);
    if (task?.Internal.Revision !== revision) return { kind: 'revision', table: 'task', id: taskId, revision };
    const node = rows.node.get(nodeId);
    if (node === undefined) return { kind: 'exists', table: 'node', id: nodeId };
    tasks.push(task);
    nodes.push(node);
  }
  return undefined;
}

function holds(contents: Contents, precondition: Precondition): boolean {
  const { table } = precondition;
  switch (precondition.kind) {
    case 'revision':
      return contents.rows[table].get(precondition.id)?.Internal.Revision === precondition.revision;
    case 'version': {
      const object = contents.rows[table].get(precondition.id);
      return object !== undefined && 'Version' in object && object.Version.Index === precondition.index;
    }
    case 'exists':
      return contents.rows[table].has(precondition.id);
    case 'absent':
      return !contents.rows[table].has(precondition.id);
    case 'nameFree': {
      for (const id of contents.indexes[table].byName(precondition.name))
        if (id !== precondition.exceptId) return false;
      return true;
    }
    case 'unused': {
      for (const _user of contents.indexes.service.find(precondition.table, precondition.id)) return false;
      return true;
    }
    case 'portFree': {
      // Host-mode ports do not conflict with each other, because the scheduler places their tasks on different nodes.
      const index = precondition.mode === 'ingress' ? 'port' : 'ingressPort';
      for (const id of contents.indexes.service.find(index, precondition.port))
        if (id !== precondition.exceptId) return false;
      return true;
    }
    default:
      return unreachable(precondition);
  }
}
