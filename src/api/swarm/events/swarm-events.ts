import { kinds, nameOf } from '../../../model/index.ts';
import type { Commit, TableName, Tables } from '../../../store/index.ts';
import type { ApiEvent } from '../../ports.ts';

/** Returns the events of one commit, in order. Each kind decides which of its changes are published. */
export function eventsOfCommit({ changes, storeTime }: Commit): readonly ApiEvent[] {
  const events: ApiEvent[] = [];
  for (const { table, id, before, after } of changes) {
    const Attributes = attributesOf(table, before, after);
    if (Attributes === undefined) continue;
    events.push({
      Type: table,
      Action: before === undefined ? 'create' : after === undefined ? 'remove' : 'update',
      Actor: { ID: id, Attributes },
      scope: 'swarm',
      time: Math.floor(storeTime / 1000),
      timeNano: BigInt(Math.floor(storeTime)) * 1_000_000n,
    });
  }
  return events;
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
