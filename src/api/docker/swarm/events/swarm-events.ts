import { stackOf } from '../../../../control/index.ts';
import { kinds, nameOf, newVolumeNotice, type Task } from '../../../../model/index.ts';
import type { Changed, Commit, TableName, Tables } from '../../../../store/index.ts';
import type { ApiEvent } from '../../../ports.ts';

/** Returns the events of one commit, in order. Each kind decides which of its changes are published. */
export function eventsOfCommit({ changes, storeTime, clockOffsetMs = 0 }: Commit): readonly ApiEvent[] {
  const events: ApiEvent[] = [];
  for (const changed of changes) {
    const event = swarmEventOf(changed);
    if (event !== undefined) events.push(stampEvent(event, storeTime + clockOffsetMs));
  }
  return events;
}

export type EventSubject = Pick<ApiEvent, 'Type' | 'Action' | 'Actor' | 'stack'>;

/** Returns the event that every client receives for a change, if there is one. */
export function swarmEventOf(changed: Changed): EventSubject | undefined {
  return changed.table === 'task' ? volumeEvent(changed.before, changed.after) : objectEvent(changed);
}

/** Completes a cluster event with the store time of its commit, in milliseconds. */
export function stampEvent(event: EventSubject, timeMs: number): ApiEvent {
  return {
    ...event,
    scope: 'swarm',
    time: Math.floor(timeMs / 1000),
    timeNano: BigInt(Math.floor(timeMs)) * 1_000_000n,
  };
}

function objectEvent({ table, id, before, after }: Changed): EventSubject | undefined {
  const Attributes = attributesOf(table, before, after);
  if (Attributes === undefined) return undefined;
  const Action = before === undefined ? 'create' : after === undefined ? 'remove' : 'update';
  const object =
    table === 'service' || table === 'network' || table === 'secret' || table === 'config'
      ? (after ?? before)
      : undefined;
  const scoped = table === 'imageUpload' || table === 'registryLogin' ? (after ?? before) : undefined;
  const stack = table === 'stack' ? Attributes.name : (scoped?.Spec.Stack ?? (object && stackOf(object)));
  return { Type: table, Action, Actor: { ID: id, Attributes }, ...(stack && { stack }) };
}

/** Docker has no task events, so a task that waits for its volumes or leaves them is reported on its service. */
function volumeEvent(before: Task | undefined, after: Task | undefined): EventSubject | undefined {
  const notice = newVolumeNotice(before, after);
  if (notice === undefined || after === undefined) return undefined;
  const Attributes = {
    name: notice.ServiceName,
    task: after.ID,
    slot: String(after.Slot),
    'volume.state': notice.Kind,
    'volume.names': notice.Volumes.join(','),
    'volume.node': notice.Hostname,
    message: notice.Message,
  };
  return { Type: 'service', Action: 'update', Actor: { ID: after.ServiceID, Attributes } };
}

/** Returns undefined if the change is not published. */
function attributesOf<T extends TableName>(
  table: T,
  before: Tables[T] | undefined,
  after: Tables[T] | undefined,
): Record<string, string> | undefined {
  const rules = kinds[table].events;
  const subject = after ?? before;
  if (rules === undefined || subject === undefined) return undefined;
  const name = nameOf(table, subject);
  if (before === undefined || after === undefined) return { name };
  const changed = rules.attributes?.(before, after) ?? {};
  const isPublished =
    Object.keys(changed).length > 0 ||
    versionOf<T>(before) !== versionOf<T>(after) ||
    rules.isPublished?.(before, after);
  return isPublished ? { name, ...changed } : undefined;
}

function versionOf<T extends TableName>(object: Tables[T]): number | undefined {
  const stored: Tables[TableName] = object;
  return 'Version' in stored ? stored.Version.Index : undefined;
}
