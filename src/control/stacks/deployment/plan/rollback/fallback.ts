/** Chooses the fallback of a deployment, which is the state that it is rolled back to if it fails. */

import {
  dataNameOf,
  equalCanonical,
  pinOf,
  potentialDataMounts,
  type RevisionContent,
  type RevisionRecord,
  type RevisionService,
  type ServiceProgress,
  type StoredStack,
  stackId,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { keepImplicitVolumes } from '../../../../volumes/records/index.ts';
import { compareStack, matches, matchesRevision, type ServiceChange } from '../../revisions/compare.ts';
import { liveContent } from '../../revisions/live-content.ts';
import { contentOf, latestRecord, nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { assessService } from '../../revisions/readiness.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/** What a failed deployment is rolled back to. It has no number if the live services match no stored revision. */
export interface Fallback {
  readonly number: number | undefined;
  readonly content: RevisionContent;
  /** The last revision that succeeded, if the stack is broken but cannot return to that one automatically. */
  readonly lastGood?: RevisionContent;
}

/**
 * Chooses what a failed deployment is rolled back to. That is what runs now, even if it was deployed or changed by other
 * means, in which case it has no revision number yet. The exception is a stack that an earlier deployment has left broken:
 * its fallback is the last revision that succeeded, unless that has other volumes.
 *
 * The volumes matter because a failed release can stay in use. A user may have moved a database to a new volume with it,
 * and repaired the site by restoring a dump. The old volume then lacks all later writes.
 */
export function chooseFallback(
  { view, stack: name, origin }: ProposedRevision,
  stored: StoredStack | undefined,
  now: number,
): Fallback | undefined {
  if (servicesOfStack(view, name).size === 0) return undefined;
  const number = stored?.Current;
  const current = stored && number !== undefined ? { number, content: contentOf(view, stored, number) } : undefined;
  if (current !== undefined && matchesRevision(view, name, current.content)) return current;
  const isRejected = origin === 'deploy' && stored !== undefined && isCurrentRejected(stored);
  const live = findStayedRelease(view, stored) ?? {
    number: undefined,
    content: liveContent(view, name, current?.content),
  };
  if (stored === undefined || !hasFailed(stored) || isRejected || !isBroken(view, stored, now)) return live;
  if (current === undefined || origin !== 'deploy' || haveSameVolumes(current.content, live.content)) return current;
  return { ...live, lastGood: current.content };
}

/** Returns the newest revision if its deployment has failed, but the services are exactly as it describes them. */
function findStayedRelease(view: View, stored: StoredStack | undefined): Fallback | undefined {
  if (stored === undefined || latestRecord(stored).State !== 'failed') return undefined;
  const { Number: number } = latestRecord(stored);
  const content = contentOf(view, stored, number);
  const live = servicesOfStack(view, stored.Spec.Name);
  // A revision without a pin matches any image, so it could not bring back the one that runs.
  const isUnpinned = ({ Spec, Pin }: RevisionService) =>
    Pin === undefined && pinOf(live.get(nameOfSpec(Spec))?.Internal.Image) !== undefined;
  const isExact = matchesRevision(view, stored.Spec.Name, content) && !content.Services.some(isUnpinned);
  return isExact ? { number, content } : undefined;
}

/** Reports whether each service of `good` writes to the same volumes at the same paths as in `live`. */
function haveSameVolumes(good: RevisionContent, live: RevisionContent): boolean {
  const mountsOf = ({ Spec }: RevisionService) =>
    potentialDataMounts(Spec).map((mount) => `${Spec.Name} ${mount.Target} ${dataNameOf(mount)}`);
  const liveMounts = new Set(live.Services.flatMap(mountsOf));
  return good.Services.flatMap(mountsOf).every((mount) => liveMounts.has(mount));
}

/**
 * Returns the names of the services that an earlier failed release has changed, and that this one leaves alone. An
 * automatic rollback must leave them alone too. A release that replaces a failing one continues it, so it has none.
 */
export function findLeftovers(
  { view, stack, origin }: ProposedRevision,
  fallback: Fallback | undefined,
  changes: readonly ServiceChange[],
  now: number,
): string[] {
  const hasEnded = view.get('stack', stackId(stack))?.Deployment.Phase === 'ended';
  if (origin !== 'deploy' || fallback?.number === undefined || !hasEnded) return [];
  const changed = new Set(changes.filter(({ action }) => action !== 'none').map(({ name }) => name));
  const untouched = compareStack(view, stack, fallback.content, { now, runsJobs: false }).filter(
    ({ name }) => !changed.has(name),
  );
  return untouched.filter(({ live, desired }) => !desired || !matches(live, desired)).map(({ name }) => name);
}

/** The tasks of a release that responds with errors are ready, but that release is nothing to return to. */
function isBroken(view: View, stack: StoredStack, now: number): boolean {
  const { Name } = stack.Spec;
  const { Verdict } = stack.Deployment;
  const hasRegression = Verdict?.State === 'failed' || (Verdict?.State === 'pending' && Verdict.Regressions.length > 0);
  if (hasRegression && matchesRevision(view, Name, contentOf(view, stack, latestRecord(stack).Number))) return true;
  return !isStackReady(view, Name, now);
}

/**
 * Adds the volumes that this deployment names to the fallback. The data moves from an
 * anonymous volume into the named one, so a rollback must mount the named one too.
 */
export function withAdoptedData(
  { view, content }: ProposedRevision,
  fallback: Fallback | undefined,
): Fallback | undefined {
  if (fallback === undefined) return undefined;
  const specs = new Map(content.Services.map(({ Spec }) => [Spec.Name, Spec]));
  const before = fallback.content.Services;
  const Services = before.map((service) => ({
    ...service,
    Spec: keepImplicitVolumes(view, service.Spec, specs.get(service.Spec.Name)),
  }));
  const isUnchanged = Services.every(({ Spec }, at) => Spec === before[at]?.Spec);
  return isUnchanged ? fallback : { number: undefined, content: { ...fallback.content, Services } };
}

/**
 * Returns the services whose data a failed earlier deployment has already used with a new image. If the next deployment
 * fails too, it must not roll them back to the old image, which may be unable to read that data.
 */
export function touchedData(
  stored: StoredStack | undefined,
  fallback: Fallback | undefined,
  { name, live, desired }: ServiceChange,
): Pick<ServiceProgress, 'HasTouchedData'> {
  if (stored === undefined || !hasFailed(stored) || fallback?.number === undefined) return {};
  if (!stored.Deployment.Services.some(({ Name, HasTouchedData }) => Name === name && HasTouchedData)) return {};
  const older = fallback.content.Services.find(({ Spec }) => Spec.Name === name);
  const keepsOlderImage = older !== undefined && (matches(live, older) || equalCanonical(desired, older));
  return keepsOlderImage ? {} : { HasTouchedData: true };
}

const isFailure = ({ State }: RevisionRecord) => State === 'failed' || State === 'rollback-failed';

export function hasFailed(stack: StoredStack): boolean {
  return isFailure(latestRecord(stack));
}

export function isStackReady(view: View, name: string, now: number): boolean {
  const services = [...servicesOfStack(view, name).values()];
  return services.every((service) => assessService(view, service, now).state === 'settled');
}

/**
 * Reports whether the user has tried to roll back from the current revision. A rollback that follows a failed release
 * does not count: it was meant to undo that release, and not the current revision.
 */
function isCurrentRejected(stack: StoredStack): boolean {
  const left = stack.History.findLast((record) => record.Origin !== 'rollback' || !isFailure(record));
  return latestRecord(stack).Origin === 'rollback' && (left === undefined || !isFailure(left));
}
