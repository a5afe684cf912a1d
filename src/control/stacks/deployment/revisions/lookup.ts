/** Reads stacks and their revisions from the store. A revision is one complete version of a stack. */
import { assert, compareText } from '../../../../base/index.ts';
import {
  desiredReplicas,
  type RevisionContent,
  type RevisionRecord,
  type RevisionSource,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type StoredStack,
  stackId,
  stackRevisionId,
} from '../../../../model/index.ts';
import { serviceCountsFor, type View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { withRotations } from '../../../services/rotated/index.ts';

export const nameOfSpec = (spec: ServiceSpec): string => spec.Name ?? '';

export function stackOfSpec(spec: Pick<ServiceSpec, 'Labels'>): string | undefined {
  return spec.Labels?.[STACK_LABEL];
}

/** Returns the services with a stack's label, by name and in the order of their names. One-off tasks do not count. */
export function servicesOfStack(view: View, stack: string): ReadonlyMap<string, Service> {
  const services = [...view.find('service', 'stack', stack)].filter((each) =>
    serviceCountsFor(view, each, 'rollbacks'),
  );
  const entries = services.map((each) => [nameOfSpec(each.Spec), each] as const);
  return new Map(entries.sort(([a], [b]) => compareText(a, b)));
}

/**
 * Returns the stored stack with a name.
 *
 * @throws {RucheError} `object-not-found`
 */
export function requireStack(view: View, name: string): StoredStack {
  const stack = view.get('stack', stackId(name));
  if (stack === undefined) throw controlError('object-not-found', { object: 'stack', id: name });
  return stack;
}

/**
 * Returns the entry of a stack's history for a revision number.
 *
 * @throws {RucheError} `stack-revision-unknown`, which lists the revisions that are kept.
 */
export function requireRecord({ Spec, History }: StoredStack, number: string): RevisionRecord {
  const record = History.find((kept) => String(kept.Number) === number);
  if (record !== undefined) return record;
  const kept = History.map((each) => each.Number).join(', ');
  throw controlError('stack-revision-unknown', { name: Spec.Name, number, kept });
}

/** Returns the history entry that the stack's deployment belongs to. */
export function latestRecord(stack: StoredStack): RevisionRecord {
  const record = stack.History.at(-1);
  assert(record !== undefined, 'a stack has a revision', { id: stack.ID });
  return record;
}

export function withLatestRecord(stack: StoredStack, fields: Partial<RevisionRecord>): StoredStack {
  return { ...stack, History: stack.History.with(-1, { ...latestRecord(stack), ...fields }) };
}

/**
 * Returns the content of a revision in the stack's history. Secrets and configs that have been rotated since are
 * replaced with their new versions.
 */
export function contentOf(view: View, stack: StoredStack, number: number): RevisionContent {
  const revision = view.get('stackRevision', stackRevisionId(stack.Spec.Name, number));
  assert(revision !== undefined, 'a kept revision has its content', { id: stack.ID, number });
  return withRotations(view, revision.Internal.Content);
}

/**
 * Returns the revision that last used the stack's data. A release that was rolled back must not return, because it could
 * damage the data again. A failed one that has stayed must, because an older image may be unable to read what it has written.
 */
export function lastRunningRecord({ History }: StoredStack): RevisionRecord | undefined {
  const latest = History.findLast(({ Origin }) => Origin !== 'removal');
  if (latest?.State !== 'rolled-back') return latest;
  return History.find((record) => record.Number === latest.RollbackTo) ?? latest;
}

/**
 * Returns the revision that a new one builds on. That is the running one, or the latest if none has succeeded yet. After
 * a removal that has left the volumes in place, it is the one that last used them.
 */
export function baseRevision(view: View, name: string): { number: number; content: RevisionContent } | undefined {
  const stack = view.get('stack', stackId(name));
  if (stack === undefined) return undefined;
  const number = stack.Current ?? (lastRunningRecord(stack) ?? latestRecord(stack)).Number;
  return { number, content: contentOf(view, stack, number) };
}

/** Returns the commit from which a revision was deployed, if it is known. */
export function sourceOf(stack: StoredStack | undefined, number: number | undefined): RevisionSource | undefined {
  return stack?.History.find((record) => record.Number === number)?.Source;
}

/**
 * Returns the replica counts that were deployed for a revision, by the name of the service. An adopted revision and its
 * copies record the counts after scaling, so they get those of the revision that was scaled.
 */
export function deployedReplicas(view: View, stack: StoredStack, number: number): Record<string, number> {
  const { Origin, CopyOf } = stack.History.find((record) => record.Number === number) ?? {};
  const source = stack.History.findLast((record) =>
    Origin === 'adopted' ? record.Number < number && record.State === 'succeeded' : record.Number === CopyOf,
  );
  if (source !== undefined) return deployedReplicas(view, stack, source.Number);
  const { Services } = contentOf(view, stack, number);
  return Object.fromEntries(Services.map(({ Spec }) => [nameOfSpec(Spec), desiredReplicas(Spec)]));
}

/** Returns the services that a deployment covers, by name. Those of an operation are its members that still exist. */
export function servicesOf(view: View, { Spec, Operation }: StoredStack): ReadonlyMap<string, Service> {
  if (Operation === undefined) return servicesOfStack(view, Spec.Name);
  const services = Operation.Members.flatMap(({ ID }) => view.get('service', ID) ?? []);
  return new Map(services.map((service) => [nameOfSpec(service.Spec), service]));
}
