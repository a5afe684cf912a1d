/**
 * Reads what the trash has of removed stacks. See docs/design/copies.md.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. Store time
 * is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import type { Instant } from '../../../base/index.ts';
import {
  type Timestamp,
  TRASH_MS,
  type TrashedItem,
  type TrashedObject,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/**
 * How much longer than seven days a removed stack stays in the trash. The seven days of its volumes start later, when
 * their nodes are next contacted, and the passwords must not expire before the data.
 */
const EXPIRY_MARGIN_MS = 3_600_000;

/** One removal of a stack. */
export interface TrashedStack {
  readonly name: string;
  /** When the stack was removed. This also identifies the removal among those of its stack. */
  readonly removedAt: Timestamp;
  /** The store time at which the removal is deleted from the trash. */
  readonly expiresAt: Instant;
  readonly objects: readonly TrashedObject[];
}

/**
 * Returns the removals of a stack, oldest first.
 *
 * A user can remove the services first and the volumes later, and `ruche stack rm --volumes` does that too. The second
 * removal then finds no revision, so it continues the first.
 */
export function trashedStacks(view: View, name: string): TrashedStack[] {
  const byTime = Map.groupBy(view.find('trashedObject', 'stack', name), ({ Spec }) => Spec.RemovedAt);
  const oldestFirst = [...byTime].sort(([a], [b]) => Date.parse(a) - Date.parse(b));
  const removals: Array<{ removedAt: Timestamp; objects: TrashedObject[] }> = [];
  for (const [removedAt, objects] of oldestFirst) {
    const previous = removals.at(-1);
    const isContinued = previous !== undefined && !hasKind(previous.objects, 'stackVariables', 'volumeRecord');
    if (isContinued && !hasKind(objects, 'revision')) previous.objects.push(...objects);
    else removals.push({ removedAt, objects });
  }
  return removals.map(({ removedAt, objects }) => {
    return { name, removedAt, objects, expiresAt: Math.max(...objects.map(expiryOf)) };
  });
}

/** Returns the store time from which an object may be deleted from the trash. */
export function expiryOf({ Spec }: TrashedObject): Instant {
  return Spec.TrashedAt + TRASH_MS + EXPIRY_MARGIN_MS;
}

/** Returns the removals of all stacks. It scans the trash. */
export function allTrashedStacks(view: View): TrashedStack[] {
  const names = new Set([...view.list('trashedObject')].flatMap(({ Spec }) => Spec.Stack ?? []));
  return [...names].flatMap((name) => trashedStacks(view, name));
}

function hasKind(objects: readonly TrashedObject[], ...kinds: ReadonlyArray<TrashedItem['Kind']>): boolean {
  return objects.some(({ Internal }) => kinds.includes(Internal.Item.Kind));
}

export function itemsOf<Kind extends TrashedItem['Kind']>({ objects }: TrashedStack, kind: Kind) {
  const items = objects.map(({ Internal }) => Internal.Item);
  return items.filter((item): item is Extract<TrashedItem, { Kind: Kind }> => item.Kind === kind);
}

/** Returns the records of the volumes that went to the trash with a stack. */
export function trashedRecordsOf(removal: TrashedStack): VolumeRecord[] {
  return itemsOf(removal, 'volumeRecord').map((item) => item.Object);
}
