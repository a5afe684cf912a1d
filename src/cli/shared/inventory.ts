import { compareText } from '../../base/index.ts';
import { type DaemonAddress, followFeed, streamTransport } from '../../client/index.ts';
import type { FeedKind, FeedMessage, FeedObject, ServiceSummary } from '../../contract/index.ts';
import { commandOf } from '../../model/index.ts';
import { cliError } from './errors.ts';
import { PROBLEM_STATUS } from './exit-status.ts';
import { printNote } from './output.ts';

/** The objects that the user can see, by ID. */
export interface Inventory {
  readonly objects: ReadonlyMap<string, FeedObject>;
  readonly leader?: string | undefined;
}

/** Reads one snapshot of the feed, which also works while the cluster has no leader. */
export async function readInventory(daemon: DaemonAddress, kinds: readonly FeedKind[]): Promise<Inventory> {
  const done = new AbortController();
  let inventory: Inventory = { objects: new Map() };
  await followFeed<FeedMessage>(streamTransport(daemon), {
    kinds,
    signal: done.signal,
    onSync: ({ objects, leader }) => {
      inventory = { objects: new Map(objects), leader };
      done.abort();
    },
    onOutage: (error) => {
      throw error;
    },
  });
  return inventory;
}

/** Without a leader, prints a warning and sets the exit status. */
export function warnIfStale({ leader }: Inventory): void {
  if (leader !== undefined) return;
  printNote(
    `ruche: the cluster has no leader, so this list may be out of date; run: ${commandOf({ Kind: 'show-status' })}`,
  );
  process.exitCode = PROBLEM_STATUS;
}

/**
 * Returns the named services, or else those of the stack, or else all. The prefix of an ID does not match, because a mistyped
 * name could be one.
 *
 * @throws {RucheError} `service-unknown` or `stack-without-services`
 */
export function pickServices({ objects }: Inventory, names: readonly string[], stack?: string): ServiceSummary[] {
  const services = [...objects.values()].filter((object) => object.Kind === 'service');
  if (names.length > 0)
    return [...new Set(names)].map((name) => {
      const found = services.find(({ ID, Name }) => name === Name || name === ID);
      if (found === undefined) throw cliError('service-unknown', { name });
      return found;
    });
  const selected = services.filter(({ Stack }) => stack === undefined || Stack === stack);
  if (stack !== undefined && selected.length === 0) throw cliError('stack-without-services', { stack });
  return selected.sort((a, b) => compareText(a.Name, b.Name));
}

/** Returns the name of an object, such as `web.2` for a task, or a short ID if it no longer exists. */
export function nameOf(state: Inventory, id = ''): string {
  const object = state.objects.get(id);
  if (object?.Kind !== 'task') return object?.Name ?? id.slice(0, 12);
  const service = state.objects.get(object.ServiceID);
  const isGlobal = service?.Kind === 'service' && service.Mode.startsWith('global');
  return `${nameOf(state, object.ServiceID)}.${isGlobal ? nameOf(state, object.NodeID) : object.Slot}`;
}
