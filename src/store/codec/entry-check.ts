import { Refusal } from '../../base/index.ts';
import { NO_SERVICE } from '../../model/index.ts';
import type { Change, Entry, Precondition } from '../change.ts';
import { nameOf } from '../contents.ts';
import type { UsedTable } from '../indexes/service-uses.ts';
import { isTableName, type Tables, type WritableTable } from '../tables.ts';

const preconditionKinds: readonly string[] = [
  'revision',
  'version',
  'exists',
  'absent',
  'nameFree',
  'portFree',
  'unused',
] satisfies readonly Precondition['kind'][];

/** Tables whose objects the specs of services name. */
const usedTables: readonly string[] = ['secret', 'config', 'network'] satisfies readonly UsedTable[];

/** Where a precondition names what it is about, if not by id. */
const naming: Readonly<Record<string, string>> = { nameFree: 'name', portFree: 'port' };

/**
 * Checks that `apply` will find in a decoded entry what it reaches for, whatever the store holds: an entry that throws while it is
 * applied would do so at every start. Throws `Refusal('entry-inapplicable')` that names the change.
 */
export function checkEntry(entry: Entry): void {
  for (const { preconditions, changes } of entry.transactions) {
    preconditions.forEach(checkPrecondition);
    changes.forEach(checkChange);
  }
}

function checkPrecondition(precondition: Precondition): void {
  const given: unknown = precondition;
  const where = 'a precondition';
  if (!isRecord(given)) throw inapplicable(`${where} is no record`);
  if (!preconditionKinds.includes(String(given.kind))) throw inapplicable(`${where} is of kind ${String(given.kind)}`);
  if (!isTableName(given.table)) throw inapplicable(`${where} names the table ${String(given.table)}`);
  if (typeof given[naming[String(given.kind)] ?? 'id'] !== 'string')
    throw inapplicable(`${where} on a ${given.table} names none`);
  if (given.kind === 'unused' && !usedTables.includes(given.table))
    throw inapplicable(`${where} is about services that use a ${given.table}`);
}

function checkChange(change: Change): void {
  const given: unknown = change;
  if (!isRecord(given)) throw inapplicable('a change is no record');
  if (given.kind === 'assign') {
    checkAssign(given);
    return;
  }
  const { kind, table, object } = given;
  if (!isTableName(table) || table === 'template') throw inapplicable(`a change names the table ${String(table)}`);
  if (kind === 'remove') {
    if (!isId(given.id)) throw inapplicable(`the removal of a ${table} names no id`);
    return;
  }
  if (kind !== 'put') throw inapplicable(`a change of a ${table} is of kind ${String(kind)}`);
  if (!isRecord(object) || !isId(object.ID)) throw inapplicable(`a ${table} has no id`);
  const where = `${table} ${object.ID}`;
  if (!isRecord(object.Internal)) throw inapplicable(`${where} has no internal part`);
  if ('Spec' in object && !isRecord(object.Spec)) throw inapplicable(`${where} has a spec that is no record`);
  if (table === 'service' && !isRecord(object.Spec)) throw inapplicable(`${where} has no spec`);
  const isOfService =
    isId(object.ServiceID) || (object.ServiceID === NO_SERVICE && isRecord(object.Internal.Attachment));
  if (table === 'task' && !(isOfService && typeof object.Slot === 'number'))
    throw inapplicable(`${where} names no slot of a service`);
  // As far as it is looked at there, it has the form of an object of its table.
  const name: unknown = nameOf(table, object as unknown as Tables[WritableTable]);
  if (name !== undefined && typeof name !== 'string') throw inapplicable(`${where} has a name that is no text`);
}

function checkAssign({ table, message, at, places }: Readonly<Record<string, unknown>>): void {
  if (table !== 'task') throw inapplicable(`an assignment names the table ${String(table)}`);
  if (typeof message !== 'string' || !Number.isFinite(at))
    throw inapplicable('an assignment lacks its message or time');
  if (!Array.isArray(places)) throw inapplicable('an assignment names no places');
  for (const place of places) {
    const isWhole = isRecord(place) && isId(place.taskId) && isId(place.nodeId) && typeof place.revision === 'number';
    if (!isWhole) throw inapplicable('an assignment lacks a task, its revision or its node');
  }
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && value !== '';
}

function inapplicable(problem: string): Refusal {
  return new Refusal('entry-inapplicable', { problem });
}
