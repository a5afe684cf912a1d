/**
 * Removes previews with everything that they own. The next step follows from the stored state alone, so a new leader
 * continues where the previous one has stopped. See docs/design/previews.md.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. A mark is
 * a small file in which a node notes the record and the generation of one of its volumes.
 */
import { formatList, type Instant, messageOf, sanitizeLine } from '../../../base/index.ts';
import {
  clockOffsetMs,
  type Meta,
  parentStackOf,
  type StoredStack,
  stackId,
  stackRevisionId,
} from '../../../model/index.ts';
import type { Change, Changed, Transaction, View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { serviceRemoval } from '../../services/writes/index.ts';
import { activeOperations, changedOperation } from '../../volumes/records/index.ts';
import {
  emptyNodes,
  isRemoved,
  isUndeployedPreview,
  latestRecord,
  type NodeVolumes,
  nodesWithVolumes,
  planDeployment,
  type StackVolumeIo,
  stacksWithPreparations,
  unrestrictedCaller,
} from '../deployment/index.ts';
import { stackOf } from '../deployment/stack-of.ts';

/**
 * How long the objects of a preview may exist without their stack. A deployment creates images, networks, secrets and
 * volumes first, and they count as abandoned if no stack follows within this time.
 */
const ORPHAN_GRACE_MS = 3_600_000;
/** A removal is repeated after this time if objects remain, such as a network that a stopping task still used. */
const REPEAT_DELAY_MS = 30_000;
const MAX_ERROR_CHARACTERS = 400;

const LABELED_TABLES = ['service', 'network', 'secret', 'config'] as const;

type Step =
  /** Submits the revision that removes the services, networks, secrets and configs. */
  | { readonly kind: 'remove-objects'; readonly dueAt: Instant }
  /** Stops a task of `ruche run`, which would keep the preview's networks and secrets from being removed. */
  | { readonly kind: 'stop-run'; readonly dueAt: Instant; readonly serviceId: string }
  /** Deletes the volumes, and then forgets the preview. */
  | { readonly kind: 'delete-volumes'; readonly stack: string; readonly nodes: readonly NodeVolumes[] };

export function previewRemovalJob(io: StackVolumeIo): LeaderJob<Step, void> {
  return {
    name: 'preview-removal',
    timeoutMs: 600_000,
    backoff: { initialMs: 1_000, maxMs: 60_000 },
    concurrency: 4,
    keys: (view) =>
      onlyPreviews([...Array.from(view.list('stack'), ({ Spec }) => Spec.Name), ...stacksWithPreparations(view)]),
    changedKeys: ({ changes }, view) => onlyPreviews(changes.flatMap((changed) => affectedStacks(view, changed))),
    input: nextStep,
    dueAt(view, name) {
      const step = nextStep(view, name);
      return step?.kind === 'delete-volumes' ? 0 : step?.dueAt;
    },
    async perform(step, signal) {
      if (step.kind !== 'delete-volumes') return;
      const failures = await emptyNodes(io, step, (...request) => io.deletePreviewVolume(...request), signal);
      if (failures.length > 0) throw new Error(`its volumes cannot be deleted on ${formatList(failures)}`);
    },
    record(view, name, outcome, context) {
      const step = nextStep(view, name);
      const stack = view.get('stack', stackId(name));
      if (step?.kind === 'remove-objects') return removalSubmission(view, name, context);
      if (step?.kind === 'stop-run') {
        const run = view.get('service', step.serviceId);
        return run && serviceRemoval(view, run, context.now);
      }
      if (step === undefined || stack === undefined) return undefined;
      return outcome.kind === 'succeeded' ? forgetPreview(view, stack) : recordError(stack, outcome.error);
    },
  };
}

function onlyPreviews(stacks: ReadonlyArray<string | undefined>): Set<string> {
  return new Set(stacks.flatMap((stack) => (stack !== undefined && parentStackOf(stack) !== undefined ? stack : [])));
}

function affectedStacks(view: View, changed: Changed): Array<string | undefined> {
  switch (changed.table) {
    case 'stack':
      return [(changed.after ?? changed.before)?.Spec.Name];
    case 'service':
    case 'network':
    case 'secret':
    case 'config':
      return [changed.before, changed.after].map((object) => object && stackOf(object));
    case 'volumeRecord':
      return [changed.before?.Stack, changed.after?.Stack];
    case 'imageUpload':
    case 'registryLogin':
      return [(changed.after ?? changed.before)?.Spec.Stack];
    case 'node':
      if (changed.before?.Status.State === changed.after?.Status.State) return [];
      return Array.from(view.find('volumeRecord', 'node', changed.id), ({ Stack }) => Stack);
    default:
      return [changedOperation(changed)?.after?.Spec.Stack];
  }
}

function nextStep(view: View, name: string): Step | undefined {
  // Wait for running volume operations, which would create their volume again after the deletion.
  if (activeOperations(view).some(({ Spec }) => Spec.Stack === name)) return undefined;
  const stack = view.get('stack', stackId(name));
  if (stack === undefined) return orphanStep(view, name);
  if (stack.Preview === undefined) return undefined;
  if (!isRemoved(stack)) return removalStep(view, name, stack.Preview.ExpiresAt);
  if (stack.Deployment.Phase !== 'ended') return undefined;
  if (objectsOf(view, name).length === 0)
    return { kind: 'delete-volumes', stack: name, nodes: nodesWithVolumes(view, name) };
  const { CreatedAt, EndedAt = CreatedAt } = latestRecord(stack);
  return removalStep(view, name, Date.parse(EndedAt) - clockOffsetMs(view) + REPEAT_DELAY_MS);
}

function removalStep(view: View, name: string, dueAt: Instant): Step {
  const run = [...view.find('service', 'stack', name)].find(({ Internal }) => Internal.Run !== undefined);
  return run === undefined ? { kind: 'remove-objects', dueAt } : { kind: 'stop-run', dueAt, serviceId: run.ID };
}

/** Finds what a deployment has left that failed before its revision was stored, for example because it raced with a removal. */
function orphanStep(view: View, name: string): Step | undefined {
  if (!isUndeployedPreview(view, name)) return undefined;
  const objects = [...objectsOf(view, name), ...view.find('volumeRecord', 'stack', name)];
  const catalogEntries = [...entriesOf(view, 'imageUpload', name), ...entriesOf(view, 'registryLogin', name)];
  // Use the time of an image's last upload, which updates its entry in the catalog.
  const times = [...objects.map(({ CreatedAt }) => CreatedAt), ...catalogEntries.map(({ UpdatedAt }) => UpdatedAt)];
  if (times.length === 0) return undefined;
  const newestAt = times.reduce((newest, time) => Math.max(newest, Date.parse(time)), 0);
  return { kind: 'remove-objects', dueAt: newestAt - clockOffsetMs(view) + ORPHAN_GRACE_MS };
}

function objectsOf(view: View, name: string): Meta[] {
  return LABELED_TABLES.flatMap((table): Meta[] => [...view.find(table, 'stack', name)]);
}

function entriesOf(view: View, table: 'imageUpload' | 'registryLogin', name: string) {
  return [...view.list(table)].filter(({ Spec }) => Spec.Stack === name);
}

function removalSubmission(view: View, name: string, { now, random }: WriteContext): Transaction | undefined {
  const inputs = { now, random, caller: unrestrictedCaller('(expiry)') };
  return planDeployment(view, { kind: 'removal', stack: name }, inputs).submission.transaction;
}

function recordError(stack: StoredStack, error: unknown): Transaction | undefined {
  const RemovalError = sanitizeLine(messageOf(error)).slice(0, MAX_ERROR_CHARACTERS);
  if (stack.Preview === undefined || stack.Preview.RemovalError === RemovalError) return undefined;
  return putIfUnchanged('stack', { ...stack, Preview: { ...stack.Preview, RemovalError } });
}

function forgetPreview(view: View, stack: StoredStack): Transaction {
  const { Name } = stack.Spec;
  const removals = (
    table: 'volumeRecord' | 'imageUpload' | 'registryLogin',
    objects: Iterable<{ readonly ID: string }>,
  ) => Array.from(objects, ({ ID }): Change => ({ kind: 'remove', table, id: ID }));
  return {
    preconditions: [unchanged('stack', stack)],
    changes: [
      { kind: 'remove', table: 'stack', id: stack.ID },
      ...stack.History.map(
        (record): Change => ({ kind: 'remove', table: 'stackRevision', id: stackRevisionId(Name, record.Number) }),
      ),
      ...removals('volumeRecord', view.find('volumeRecord', 'stack', Name)),
      ...removals('imageUpload', entriesOf(view, 'imageUpload', Name)),
      ...removals('registryLogin', entriesOf(view, 'registryLogin', Name)),
    ],
  };
}
