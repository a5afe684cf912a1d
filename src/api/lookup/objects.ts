import type { RucheError } from '../../base/index.ts';
import { controlError } from '../../control/index.ts';
import { type Config, kinds, nameOf, type PayloadKind, type Secret, taskDisplayName } from '../../model/index.ts';
import type { TableName, Tables, View } from '../../store/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from '../http/exchange.ts';

/**
 * Resolves a client's reference to an object as Docker does: by full ID, then by full name, then by ID prefix. Names
 * are case-sensitive, except for secrets and configs.
 *
 * @throws A 404 error if nothing matches, or a 400 error if several objects match.
 */
export function findObject<T extends TableName>(view: View, table: T, id: string): Tables[T] {
  const exact = view.get(table, id);
  if (exact !== undefined) return exact;
  const named = findByName(view, table, id);
  if (named.length > 0) return requireSingle(table, id, named);
  return requireSingle(table, id, id === '' ? [] : view.byIdPrefix(table, id));
}

/** Finds the object that the `id` parameter of a request names, like `findObject`, and reports it to the audit log. */
export function findSubject<T extends 'service' | 'node' | 'secret' | 'config'>(
  view: View,
  table: T,
  exchange: Exchange,
): Tables[T] {
  const object = findObject(view, table, exchange.param('id'));
  const { ID }: Tables['service' | 'node' | 'secret' | 'config'] = object;
  exchange.subject = { id: ID, name: nameOf(table, object) };
  return object;
}

/** Finds a version of a secret or config. The name of the first version still works after that one has been removed. */
export function findPayloadVersion(view: View, kind: PayloadKind, reference: string): Secret | Config {
  if (view.get(kind, reference) !== undefined || view.byName(kind, reference).length > 0)
    return findObject(view, kind, reference);
  const all: Iterable<Secret | Config> = view.list(kind);
  const later = [...all].find(({ Internal }) => (Internal.VersionOf ?? Internal.Rotation?.Of) === reference);
  return later ?? findObject(view, kind, reference);
}

function findByName<T extends TableName>(view: View, table: T, name: string): ReadonlyArray<Tables[T]> {
  if (table === 'task') return findTasksByName(view, name) as ReadonlyArray<Tables[T]>; // T is 'task' in this branch.
  const found = view.byName(table, name);
  if (kinds[table].lookupIgnoresCase) return found;
  return found.filter((object) => nameOf(table, object) === name);
}

/** Returns a task's display name, `<service>.<slot>.<id>`. */
export function taskName(view: View, task: Tables['task']): string {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const ServiceName = view.get('service', task.ServiceID)?.Spec.Name ?? template?.ServiceName ?? '';
  return taskDisplayName({ ...task, ServiceName });
}

/** A task's name ends in its unique ID, so a lookup by ID and a comparison replace a name index. */
function findTasksByName(view: View, name: string): readonly Tables['task'][] {
  const task = view.get('task', name.slice(name.lastIndexOf('.') + 1));
  return task !== undefined && taskName(view, task) === name ? [task] : [];
}

function requireSingle<T extends TableName>(object: T, id: string, found: ReadonlyArray<Tables[T]>): Tables[T] {
  const [first] = found;
  if (first === undefined) throw controlError('object-not-found', { object, id });
  if (found.length > 1) throw ambiguousError(object, id, found);
  return first;
}

/** Returns the error for a reference that matches several objects. It lists their IDs and what tells them apart. */
export function ambiguousError<T extends TableName>(
  object: T,
  id: string,
  found: ReadonlyArray<Tables[T]>,
): RucheError {
  const describe = (match: Tables[T]) => {
    // A node that has rejoined shares its hostname with its former entry, which is down.
    const { State, Addr } =
      object === 'node' ? (match as Tables['node']).Status : { State: undefined, Addr: undefined };
    const details = [nameOf(object, match), State, Addr].filter((detail) => detail && detail !== id);
    // Only kinds that have an ID can be looked up by reference.
    const { ID } = match as { readonly ID: string };
    return details.length === 0 ? ID : `${ID} (${details.join(' ')})`;
  };
  return apiError('object-ambiguous', { object, id, matches: found.length, candidates: found.map(describe).sort() });
}
