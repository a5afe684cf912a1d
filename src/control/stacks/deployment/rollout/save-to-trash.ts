/**
 * Keeps what a removed stack needs in order to use its data again. See docs/design/copies.md.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume.
 */
import type { Instant } from '../../../../base/index.ts';
import {
  encodeJson,
  type RevisionContent,
  type RevisionRecord,
  type StoredStack,
  stackVariablesId,
  type TrashedItem,
  type TrashedObject,
  type VolumeRecord,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { initialMeta } from '../../../runtime/write-context.ts';
import { isLeftBehind } from '../../../volumes/records/index.ts';
import { contentOf, latestRecord, nameOfSpec } from '../revisions/lookup.ts';
import { stackVolumeLocations } from '../revisions/stack-volumes.ts';
import type { Batch } from './write-batch.ts';

type StackItem = Exclude<TrashedItem, { Kind: 'removedRecords' }>;

/** An object of more characters than this gets a transaction of its own, because it can fill an entry of the Raft log. */
const LARGE_CHARACTERS = 100_000;

/**
 * Copies some of what a removal is about to delete into the trash. The copies are complete once it adds nothing to an
 * empty batch. A stack without data keeps only its variables there, and a preview keeps nothing.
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
  const items = [
    ...(stackVolumeLocations(view, Name).length > 0 ? releaseItems(view, stack) : []),
    ...(forgotten === undefined ? [] : dataItems(view, Name, forgotten)),
  ];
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
  const { Spec, TracksDataSince } = stack;
  const record = lastRunningRecord(stack);
  if (record === undefined) return [];
  // Drop the fields that refer to other revisions and to snapshots, because those are not restored with this revision.
  const { RollbackTo: _fallback, Snapshots: _snapshots, ...Record } = record;
  const Content = withCompletions(contentOf(view, stack, record.Number), stack);
  return [
    { Kind: 'revision', Record, Content, ...(TracksDataSince !== undefined && { TracksDataSince }) },
    ...Array.from(view.find('secret', 'stack', Spec.Name), (secret) => ({ Kind: 'secret', Object: secret }) as const),
    ...Array.from(view.find('config', 'stack', Spec.Name), (config) => ({ Kind: 'config', Object: config }) as const),
  ];
}

/** Marks the one-shot services that had completed. Their tasks go with the stack, and a seed must not overwrite the restored data. */
function withCompletions(content: RevisionContent, { Deployment }: StoredStack): RevisionContent {
  const removed = new Map(Deployment.Services.map(({ Name, HadCompleted }) => [Name, HadCompleted === true]));
  const Services = content.Services.map((service) => {
    const HadCompleted = removed.get(nameOfSpec(service.Spec));
    return HadCompleted === undefined ? service : { ...service, HadCompleted };
  });
  return { ...content, Services };
}

/**
 * Returns the revision that last used the stack's data. A release that was rolled back must not return, because it could
 * damage the data again. A failed one that has stayed must, because an older image may be unable to read what it has written.
 */
function lastRunningRecord({ History }: StoredStack): RevisionRecord | undefined {
  const latest = History.findLast(({ Origin }) => Origin !== 'removal');
  if (latest?.State !== 'rolled-back') return latest;
  return History.find((record) => record.Number === latest.RollbackTo) ?? latest;
}

function dataItems(view: View, stack: string, records: readonly VolumeRecord[]): StackItem[] {
  const variables = view.get('stackVariables', stackVariablesId(stack));
  const used = records.filter((record) => record.State !== 'new' && !isLeftBehind(record));
  return [
    ...(variables === undefined ? [] : [{ Kind: 'stackVariables', Object: variables } as const]),
    ...used.map((record) => ({ Kind: 'volumeRecord', Object: record }) as const),
  ];
}
