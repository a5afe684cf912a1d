/**
 * Keeps what a removed stack needs in order to use its data again. See docs/design/copies.md.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume.
 */
import type { Instant } from '../../../../base/index.ts';
import {
  encodeJson,
  type StoredStack,
  stackVariablesId,
  type TrashedItem,
  type TrashedObject,
  type VolumeRecord,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { initialMeta } from '../../../runtime/write-context.ts';
import { isLeftBehind, trashedStacks } from '../../../volumes/records/index.ts';
import { contentOf, lastRunningRecord, latestRecord } from '../revisions/lookup.ts';
import type { Batch } from './write-batch.ts';

type StackItem = Exclude<TrashedItem, { Kind: 'removedRecords' }>;

/** An object of more characters than this gets a transaction of its own, because it can fill an entry of the Raft log. */
const LARGE_CHARACTERS = 100_000;

/**
 * Copies some of what a removal is about to delete into the trash. The copies are complete once it adds nothing to an
 * empty batch. A preview keeps nothing there.
 *
 * @param forgotten The records that the removal deletes. It is undefined if the volumes and the variables stay.
 */
export function saveToTrash(
  view: View,
  stack: StoredStack,
  forgotten: readonly VolumeRecord[] | undefined,
  batch: Batch,
  now: Instant,
): void {
  if (stack.Preview !== undefined) return;
  const { Name } = stack.Spec;
  const RemovedAt = latestRecord(stack).CreatedAt;
  const items = [...releaseItems(view, stack), ...(forgotten === undefined ? [] : dataItems(view, Name, forgotten))];
  for (const Item of items) {
    const ID = `trash:${Name}:${RemovedAt}:${Item.Kind === 'revision' ? Item.Kind : Item.Object.ID}`;
    if (view.get('trashedObject', ID) !== undefined) continue;
    if (batch.isFull || (!batch.isEmpty && encodeJson(Item).length > LARGE_CHARACTERS)) return;
    const Spec = { Stack: Name, RemovedAt, TrashedAt: now };
    const object: TrashedObject = { ID, ...initialMeta(view, now), Spec, Internal: { Revision: 0, Item } };
    batch.add({ preconditions: [], changes: [{ kind: 'put', table: 'trashedObject', object }] });
  }
}

/** Returns the revision that ran before the removal, and the secrets and configs of the stack. */
function releaseItems(view: View, stack: StoredStack): StackItem[] {
  const { Name } = stack.Spec;
  return [
    ...(continuesRemoval(view, stack) ? [] : revisionItems(view, stack)),
    ...Array.from(view.find('secret', 'stack', Name), (secret) => ({ Kind: 'secret', Object: secret }) as const),
    ...Array.from(view.find('config', 'stack', Name), (config) => ({ Kind: 'config', Object: config }) as const),
  ];
}

/** A stack that only the docker CLI has written has no revision. */
function revisionItems(view: View, stack: StoredStack): StackItem[] {
  const { TracksDataSince, JobResults } = stack;
  const record = lastRunningRecord(stack);
  if (record === undefined) return [];
  // Drop the fields that refer to other revisions and to snapshots, because those are not restored with this revision.
  const { RollbackTo: _fallback, Snapshots: _snapshots, ...Record } = record;
  const Content = contentOf(view, stack, record.Number);
  const optional = { ...(TracksDataSince !== undefined && { TracksDataSince }), ...(JobResults && { JobResults }) };
  return [{ Kind: 'revision', Record, Content, ...optional }];
}

function wasRemovedBefore({ History }: StoredStack): boolean {
  return History.at(-2)?.Origin === 'removal';
}

/** Reports whether the trash still has the revision from the previous removal, which has left the volumes in place. */
function continuesRemoval(view: View, stack: StoredStack): boolean {
  const { CreatedAt } = latestRecord(stack);
  const previous = trashedStacks(view, stack.Spec.Name).findLast(({ removedAt }) => removedAt !== CreatedAt);
  const earlier = previous?.objects.filter(({ Spec }) => Spec.RemovedAt !== CreatedAt) ?? [];
  const kinds = earlier.map(({ Internal }) => Internal.Item.Kind);
  return wasRemovedBefore(stack) && kinds.includes('revision') && !kinds.includes('volumeRecord');
}

function dataItems(view: View, stack: string, records: readonly VolumeRecord[]): StackItem[] {
  const variables = view.get('stackVariables', stackVariablesId(stack));
  const used = records.filter((record) => record.State !== 'new' && !isLeftBehind(record));
  return [
    ...(variables === undefined ? [] : [{ Kind: 'stackVariables', Object: variables } as const]),
    ...used.map((record) => ({ Kind: 'volumeRecord', Object: record }) as const),
  ];
}
