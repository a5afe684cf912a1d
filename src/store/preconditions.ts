import { unreachable } from '../base/index.ts';
import {
  belongsToPreview,
  claimsConflict,
  claimsOfHost,
  findNetworkConflict,
  type Node,
  type Task,
} from '../model/index.ts';
import type { Assign, LoggedTransaction, Precondition, TaskPatch } from './change.ts';
import type { Contents } from './contents.ts';

/** The tasks and nodes found while checking assignments. They are reused, because the lookup is the main cost. */
export interface AssignTargets {
  readonly tasks: Task[];
  readonly nodes: Node[];
}

/**
 * Returns the first precondition of a transaction that fails, including the implicit ones of its assignments and
 * patches. Appends the assignments' tasks and nodes to `targets`, in order.
 */
export function findFailedPrecondition(
  contents: Contents,
  { preconditions, changes }: LoggedTransaction,
  targets: AssignTargets,
): Precondition | undefined {
  for (const precondition of preconditions) if (!isSatisfied(contents, precondition)) return precondition;
  for (const change of changes) {
    if (change.kind !== 'assign' && change.kind !== 'patch') continue;
    const failed = change.kind === 'assign' ? checkAssign(contents, change, targets) : checkPatch(contents, change);
    if (failed !== undefined) return failed;
  }
  return undefined;
}

function checkPatch(contents: Contents, { table, id, revision }: TaskPatch): Precondition | undefined {
  const precondition: Precondition = { kind: 'revision', table, id, revision };
  return isSatisfied(contents, precondition) ? undefined : precondition;
}

function checkAssign(
  { rows }: Contents,
  { placements }: Assign,
  { tasks, nodes }: AssignTargets,
): Precondition | undefined {
  for (const { taskId, revision, nodeId } of placements) {
    const task = rows.task.get(taskId);
    if (task?.Internal.Revision !== revision) return { kind: 'revision', table: 'task', id: taskId, revision };
    const node = rows.node.get(nodeId);
    if (node === undefined) return { kind: 'exists', table: 'node', id: nodeId };
    tasks.push(task);
    nodes.push(node);
  }
  return undefined;
}

function isSatisfied(contents: Contents, precondition: Precondition): boolean {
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
    case 'hostFree':
      return isHostFree(contents, precondition);
    case 'locksFree':
      return precondition.locks.every((lock) => [...contents.indexes.volumeOperation.find('lock', lock)].length === 0);
    case 'networkFree': {
      for (const network of contents.rows.network.values())
        if (findNetworkConflict(precondition, network) !== undefined) return false;
      return true;
    }
    default:
      return unreachable(precondition);
  }
}

function isHostFree(contents: Contents, precondition: Extract<Precondition, { kind: 'hostFree' }>): boolean {
  for (const id of contents.indexes.service.find('host', precondition.host)) {
    if (id === precondition.exceptId) continue;
    const spec = contents.rows.service.get(id)?.Spec ?? {};
    if (precondition.ignoresPreviews && belongsToPreview(spec)) continue;
    const claims = claimsOfHost(spec, precondition.host);
    if (claims.some((claim) => claimsConflict(claim, precondition))) return false;
  }
  return true;
}
