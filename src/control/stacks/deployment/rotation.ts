/**
 * A rotation gives a secret or config new content without a deployment. It creates a new version, and updates the
 * services that use an older one.
 */

import { assert, compareText } from '../../../base/index.ts';
import {
  type Author,
  isJob,
  type PayloadKind,
  payloadOf,
  type Rotation,
  type Service,
  type ServiceSpec,
  type StoredStack,
  stackId,
} from '../../../model/index.ts';
import type { Change, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { isCompletedOneShot } from '../../replicas/state/index.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import { type Warning, type WriteContext, withNamedSubject } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import { contentDigest, isReplaced, type Payload, referenceTo, replacePayload } from '../../services/rotated/index.ts';
import { mayKeepPreviousSpec } from '../../services/update/index.ts';
import { payloadCreation, payloadRemoval, serviceUpdate } from '../../services/writes/index.ts';
import { about, busyStack } from './revisions/errors.ts';
import { contentOf, nameOfSpec, stackOfSpec } from './revisions/lookup.ts';
import { nextVersionName, seriesName } from './revisions/payload-versions.ts';
import { Batch } from './rollout/write-batch.ts';

/** Everything that a rotation changes, now or through a later rollback. */
export interface RotationScope {
  /** The version that the rotation creates. It is absent if an earlier attempt has done that. */
  readonly created: Payload | undefined;
  readonly replaced: readonly Payload[];
  readonly services: readonly Service[];
  /** The earlier specs that use the secret or config: those in kept revisions, and the previous specs of services. */
  readonly keptSpecs: readonly ServiceSpec[];
}

export interface RotationOptions extends WriteContext {
  /** The user who supplies the new content. It is undefined for an administrator. */
  readonly author?: Author | undefined;
  /** Throws unless the user may change everything in the scope. It is called before any error can name a service. */
  readonly authorize: (scope: RotationScope) => void;
}

export interface RotationStep {
  readonly successor: Payload;
  /** The services that use the successor after the transaction, in the order of their names. */
  readonly services: readonly Service[];
  /** False if more services remain than fit in one transaction. The caller must then decide another step. */
  readonly isComplete: boolean;
  readonly warnings: readonly Warning[];
  readonly transaction: Transaction;
}

/**
 * Decides a step of a rotation. It creates the next version of a secret or config, and moves the services of all
 * earlier versions to it. The same request again creates nothing, and only moves the services that remain.
 *
 * @param member Any version of the secret or config.
 * @param data The new content in base64.
 * @throws {RucheError} If a service is in a deployment or has a canary, or if its update would fail.
 */
export function decideRotation(
  view: View,
  kind: PayloadKind,
  member: Payload,
  data: string,
  options: RotationOptions,
): RotationStep {
  const versions = versionsOf(view, kind, member);
  const [newest, ...others] = versions.filter(({ ID }) => !isReplaced(view, kind, ID));
  // A request continues an earlier rotation if that one's version has the same content and has replaced all others.
  const isRepeated = others.length === 0 && newest?.Internal.Rotation !== undefined && payloadOf(newest).Data === data;
  const creation = isRepeated ? undefined : successorCreation(view, kind, versions, data, options);
  const successor = creation?.object ?? newest;
  assert(successor !== undefined, 'a rotation creates or finds its version');
  const replaced = versions.filter(({ ID }) => ID !== successor.ID);
  const rewrite = (spec: ServiceSpec) => replacePayload(spec, kind, replaced.map(referenceTo), referenceTo(successor));

  const outdated = updatableUsersOf(view, kind, replaced);
  const current = updatableUsersOf(view, kind, [successor]);
  const kept = keptUses(view, kind, replaced, rewrite);
  const keptSpecs = [...kept.flatMap(({ specs }) => specs), ...previousUses(view, outdated, rewrite)];
  options.authorize({ created: creation?.object, replaced, services: [...outdated, ...current], keptSpecs });
  const stacks = new Set([...kept.map(({ stack }) => stack), ...outdated.flatMap((each) => stackOf(view, each) ?? [])]);
  for (const stack of stacks) if (stack.Deployment.Phase !== 'ended') throw busyStack(view, stack);

  const batch = new Batch(view);
  const withSuccessor = new StagedView(view);
  if (creation !== undefined) {
    batch.add(creation.transaction);
    withSuccessor.add(creation.transaction);
  }
  const warnings: Warning[] = [];
  let isComplete = true;
  // Every update is decided before the first one commits, so that an error leaves all services as they are.
  for (const service of outdated) {
    const name = nameOfSpec(service.Spec);
    const write = about(`service ${name}`, () =>
      rotatedService(withSuccessor, service, rewrite(service.Spec), options),
    );
    if (batch.isFull) {
      isComplete = false;
      continue;
    }
    batch.add(write.transaction);
    warnings.push(...write.warnings.map(withNamedSubject));
  }
  if (creation !== undefined) removeUnusedVersions(view, kind, replaced, batch);

  const { preconditions, changes } = batch.transaction();
  const guards = [...stacks].map((stack) => unchanged('stack', stack));
  const services = updatableUsersOf(batch.view, kind, [successor]);
  return {
    successor,
    services,
    isComplete,
    warnings,
    transaction: { preconditions: [...guards, ...preconditions], changes },
  };
}

/** Returns all versions of a secret or config, newest first. */
function versionsOf(view: View, kind: PayloadKind, member: Payload): Payload[] {
  const all: Iterable<Payload> = view.list(kind);
  return [...all]
    .filter((other) => seriesName(other) === seriesName(member) && stackOfSpec(other.Spec) === stackOfSpec(member.Spec))
    .sort((a, b) => Date.parse(b.CreatedAt) - Date.parse(a.CreatedAt));
}

function usersOf(view: View, kind: PayloadKind, versions: readonly Payload[]): Service[] {
  const users = versions.flatMap(({ ID, Spec }) => [
    ...view.find('service', kind, ID),
    ...(kind === 'secret' ? view.find('service', 'routeSecret', Spec.Name ?? '') : []),
  ]);
  return [...new Set(users)].sort((a, b) => compareText(nameOfSpec(a.Spec), nameOfSpec(b.Spec)));
}

/**
 * Returns the services that use any of the versions. It leaves out one-off tasks, which keep the version that they
 * started with.
 */
function updatableUsersOf(view: View, kind: PayloadKind, versions: readonly Payload[]): Service[] {
  return usersOf(view, kind, versions).filter(({ Internal }) => Internal.Run === undefined);
}

/**
 * Removes the replaced versions that a stack manages and no service uses, as far as the batch has capacity. A stored
 * revision may still name them, but a rollback uses their successor instead. A version that a service uses now stays,
 * because a failed update is rolled back to it. A later rotation or deployment removes it.
 */
function removeUnusedVersions(view: View, kind: PayloadKind, replaced: readonly Payload[], batch: Batch): void {
  for (const old of replaced) {
    const isManaged = old.Internal.VersionOf !== undefined;
    if (isManaged && usersOf(view, kind, [old]).length === 0 && !batch.isFull)
      batch.add(payloadRemoval(view, kind, old));
  }
}

function stackOf(view: View, { Spec }: Service): StoredStack | undefined {
  return view.get('stack', stackId(stackOfSpec(Spec) ?? ''));
}

/**
 * Finds the specs that `rewrite` changes in the revisions of all stacks, because any of them can name an external
 * object.
 */
function keptUses(
  view: View,
  kind: PayloadKind,
  replaced: readonly Payload[],
  rewrite: (spec: ServiceSpec) => ServiceSpec,
): { readonly stack: StoredStack; readonly specs: readonly ServiceSpec[] }[] {
  const ids = new Set<string>(replaced.map(({ ID }) => ID));
  return [...view.list('stack')].flatMap((stack) => {
    const revisions = stack.History.map((record) => contentOf(view, stack, record.Number)).filter(({ Payloads }) =>
      Payloads.some(({ Kind, ID }) => Kind === kind && ids.has(ID)),
    );
    const specs = revisions.flatMap(({ Services }) => Services.map(({ Spec }) => Spec));
    return revisions.length === 0 ? [] : [{ stack, specs: specs.filter((spec) => rewrite(spec) !== spec) }];
  });
}

/** Finds the previous specs that `rewrite` changes, except for those that the updates of the rotation discard. */
function previousUses(
  view: View,
  updated: readonly Service[],
  rewrite: (spec: ServiceSpec) => ServiceSpec,
): ServiceSpec[] {
  return [...view.list('service')].flatMap((service) => {
    const { PreviousSpec } = service;
    if (PreviousSpec === undefined || rewrite(PreviousSpec) === PreviousSpec) return [];
    const isDiscarded = updated.includes(service) && !mayKeepPreviousSpec(view, service);
    return isDiscarded ? [] : [PreviousSpec];
  });
}

function successorCreation(
  view: View,
  kind: PayloadKind,
  versions: readonly Payload[],
  Data: string,
  options: RotationOptions,
): { readonly object: Payload; readonly transaction: Transaction } {
  const model = versions.find((version) => usersOf(view, kind, [version]).length > 0) ?? versions[0];
  assert(model !== undefined, 'a secret or config is one of its own versions');
  const Of = seriesName(model);
  const spec = { ...model.Spec, Name: nextVersionName(view, kind, Of, versions), Data };
  const { preconditions, changes } = payloadCreation(view, kind, spec, options).transaction;
  const [put] = changes as readonly [Change & { readonly object: Payload }]; // A creation is one put.

  // A version that has been removed matters only while a stored revision names it.
  const revisions = [...view.list('stackRevision')];
  const named = new Set(revisions.flatMap(({ Internal }) => Internal.Content.Payloads.map(({ ID }) => ID)));
  const earlier = versions.flatMap(({ Internal }) => Internal.Rotation ?? []);
  const inheritedIds = earlier.flatMap(({ Replaces }) => Replaces).filter((id) => named.has(id));
  const digests = versions.map(payloadOf).map((payload) => contentDigest(payload.Data, payload.IsTemplate));
  const rotation: Rotation = {
    Of,
    Replaces: [...new Set([...inheritedIds, ...versions.map(({ ID }) => ID)])],
    RetiredContents: [...new Set([...earlier.flatMap(({ RetiredContents }) => RetiredContents), ...digests])],
    ...(options.author && { Author: options.author }),
  };
  const isManaged = versions.some(({ Internal }) => Internal.VersionOf !== undefined);
  const Internal = { ...put.object.Internal, ...(isManaged && { VersionOf: Of }), Rotation: rotation };
  const object = { ...put.object, Internal } as Payload; // The copy keeps the type of the table `kind`.
  return { object, transaction: { preconditions, changes: [{ ...put, object } as Change] } };
}

function rotatedService(view: View, service: Service, spec: ServiceSpec, context: WriteContext) {
  if (service.Internal.Canary !== undefined)
    throw controlError('stack-conflict', { reason: 'it has a canary; promote or cancel that first' });
  const { Credentials } = service.Internal;
  // Update without a canary, which would leave most replicas with the old content.
  const request = {
    spec,
    credentials: Credentials,
    permissions: undefined,
    isAccepted: true,
    skipsCanary: true,
  } as const;
  const { transaction, warnings } = serviceUpdate(view, service, request, context);
  const { JobStatus } = service;
  // Updating a job normally runs it again, which could repeat a migration. The job gets the new content with its next
  // run instead.
  const withoutRun = (updated: Service): Service => {
    if (isJob(spec) && JobStatus) return { ...updated, JobStatus };
    return isCompletedOneShot(view, service)
      ? { ...updated, Internal: { ...updated.Internal, KeepsCompletion: true } }
      : updated;
  };
  const changes = transaction.changes.map((change): Change => {
    const isService = change.kind === 'put' && change.table === 'service';
    return isService ? { ...change, object: withoutRun(change.object) } : change;
  });
  return { transaction: { ...transaction, changes }, warnings };
}
