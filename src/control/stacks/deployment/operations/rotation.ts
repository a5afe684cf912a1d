/**
 * A rotation gives a secret or config new content without a deployment. It creates a new version, and an operation
 * updates the services that use an older one.
 */

import { assert, compareText, type Instant, reachable } from '../../../../base/index.ts';
import {
  type Author,
  configReferences,
  isJob,
  type PayloadKind,
  payloadOf,
  type Rotation,
  type RotationSubject,
  type Service,
  type ServiceSpec,
  type StoredStack,
  secretReferences,
} from '../../../../model/index.ts';
import { type Change, serviceCountsFor, type Transaction, type View } from '../../../../store/index.ts';
import { dependsOnOf } from '../../../replicas/state/index.ts';
import { StagedView } from '../../../runtime/staged-view.ts';
import { type Warning, type WriteContext, withNamedSubject } from '../../../runtime/write-context.ts';
import {
  contentDigest,
  isReplaced,
  type Payload,
  referenceTo,
  replacePayload,
} from '../../../services/rotated/index.ts';
import { mayKeepPreviousSpec } from '../../../services/update/index.ts';
import { payloadCreation } from '../../../services/writes/index.ts';
import { operationsInProgress } from '../revisions/deployments.ts';
import { about } from '../revisions/errors.ts';
import { contentOf, nameOfSpec, stackOfSpec } from '../revisions/lookup.ts';
import { nextVersionName, seriesName } from '../revisions/payload-versions.ts';
import { assessService } from '../revisions/readiness.ts';
import { updateWithoutRun } from '../rollout/operation-members.ts';
import { restartMembers } from './restart.ts';
import type { MemberPlan, OperationRequest } from './submit-operation.ts';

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
  /** Keeps the new content even if it breaks a service. */
  readonly skipsRollback?: boolean | undefined;
  /** Throws unless the user may change everything in the scope. It is called before any error can name a service. */
  readonly authorize: (scope: RotationScope) => void;
}

export interface RotationPlan {
  readonly successor: Payload;
  /** The services that use the successor afterward, in the order of their names. */
  readonly services: ReadonlyArray<{ readonly service: Service; readonly isMounted: boolean }>;
  readonly warnings: readonly Warning[];
  /** The operation to submit, or the number of the one that is already rotating to the same content. */
  readonly operation: OperationRequest | number;
}

/**
 * Plans a rotation. It creates the next version of a secret or config, and moves the services of all earlier versions to
 * it. The same request again creates nothing. It moves the services that remain, and verifies those whose update has not succeeded.
 *
 * @param member Any version of the secret or config.
 * @param data The new content in base64.
 * @throws {RucheError} If a service has a canary, or if its update would fail.
 */
export function planRotation(
  view: View,
  kind: PayloadKind,
  member: Payload,
  data: string,
  options: RotationOptions,
): RotationPlan {
  const versions = versionsOf(view, kind, member);
  const active = findRotationTo(view, kind, versions, data);
  const [newest, ...others] = versions.filter(({ ID }) => !isReplaced(view, kind, ID));
  // A request continues an earlier rotation if that one's version has the same content and has replaced all others.
  const isRepeated = others.length === 0 && newest?.Internal.Rotation !== undefined && payloadOf(newest).Data === data;
  const creation = isRepeated || active ? undefined : successorCreation(view, kind, versions, data, options);
  const successor = creation?.object ?? active?.successor ?? newest;
  const rotation = creation?.rotation ?? successor?.Internal.Rotation;
  assert(successor !== undefined && rotation !== undefined, 'a rotation creates or finds its version');
  const replaced = versions.filter(({ ID }) => ID !== successor.ID);
  const rewrite = (spec: ServiceSpec) => replacePayload(spec, kind, replaced.map(referenceTo), referenceTo(successor));

  const outdated = updatableUsersOf(view, kind, replaced);
  const users = updatableUsersOf(view, kind, versions);
  const unfinished = users.filter((service) => !outdated.includes(service) && isUnfinished(view, service, options.now));
  const services = users.map((service) => ({ service, isMounted: mounts(service, kind, versions) }));
  const kept = keptUses(view, kind, replaced, rewrite);
  const keptSpecs = [...kept.flatMap(({ specs }) => specs), ...previousUses(view, outdated, rewrite)];
  const restarts = restartMembers(view, { replaced: outdated.filter((service) => mounts(service, kind, replaced)) });
  const affected = [...new Set([...users, ...restarts.map(({ service }) => service)])];
  options.authorize({ created: creation?.object, replaced, services: affected, keptSpecs });
  if (active !== undefined) return { successor, services, warnings: [], operation: active.number };

  // Every update is decided before the first one commits, so that an error leaves all services as they are.
  const withSuccessor = new StagedView(view);
  if (creation !== undefined) withSuccessor.add(creation.transaction);
  const warnings = outdated.flatMap((service) => {
    const update = () => updateWithoutRun(withSuccessor, service, rewrite(service.Spec), options);
    return about(`service ${service.Spec.Name}`, update).warnings.map(withNamedSubject);
  });
  const subject: RotationSubject = {
    Kind: 'rotation',
    Payload: kind,
    Successor: referenceTo(successor),
    Replaced: replaced.map(referenceTo),
    Rotation: rotation,
    // A service that already has the content has no earlier one to return to.
    ...((options.skipsRollback || unfinished.length > 0) && { SkipsRollback: true }),
  };
  const updates = outdated.map((service): MemberPlan => {
    const previous = replaced.find((version) => usersOf(view, kind, [version]).includes(service));
    assert(previous !== undefined, 'an outdated service uses a replaced version', { id: service.ID });
    return {
      service,
      action: 'update',
      DependsOn: awaitedBy(view, service, outdated),
      Previous: referenceTo(previous),
    };
  });
  const retries = unfinished.map((service): MemberPlan => ({ service, action: 'update', DependsOn: [] }));
  const members = [...updates, ...retries, ...restarts.filter(({ service }) => !unfinished.includes(service))];
  const stacks = [...kept.map(({ stack }) => stack.Spec.Name), ...[stackOfSpec(successor.Spec) ?? []].flat()];
  const operation = { subject, members, stacks, preparation: creation?.transaction };
  return { successor, services, warnings, operation };
}

function isUnfinished(view: View, service: Service, now: Instant): boolean {
  return !isJob(service.Spec) && assessService(view, service, now).state !== 'settled';
}

/** Finds the operation that is rotating to a content, so that a client which has lost its response can repeat the request. */
function findRotationTo(view: View, kind: PayloadKind, versions: readonly Payload[], data: string) {
  for (const { Operation: spec } of operationsInProgress(view)) {
    if (spec.Kind !== 'rotation' || spec.Payload !== kind) continue;
    const successor = versions.find(({ ID }) => ID === spec.Successor.ID);
    if (successor !== undefined && payloadOf(successor).Data === data) return { number: spec.Number, successor };
  }
  return undefined;
}

/** Reports whether the tasks of a service have one of the versions as a file. Otherwise, only its routes use them. */
function mounts({ Spec }: Service, kind: PayloadKind, versions: readonly Payload[]): boolean {
  const references = (kind === 'secret' ? secretReferences : configReferences)(Spec.TaskTemplate?.ContainerSpec ?? {});
  return references.some(({ id }) => versions.some(({ ID }) => ID === id));
}

/** Returns the updated services that a service depends on, directly or not. They get the new content first. */
function awaitedBy(view: View, service: Service, updated: readonly Service[]): MemberPlan['DependsOn'] {
  const dependenciesOf = (each: Service) =>
    dependsOnOf(view, each).flatMap(({ Service }) => view.byName('service', Service));
  const awaited = [...reachable(dependenciesOf(service), dependenciesOf)].filter((each) => updated.includes(each));
  return awaited.map(({ Spec }) => ({ Service: nameOfSpec(Spec), Condition: 'healthy' }));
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
  return usersOf(view, kind, versions).filter((user) => serviceCountsFor(view, user, 'rollbacks'));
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
): { readonly object: Payload; readonly rotation: Rotation; readonly transaction: Transaction } {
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
  // The version replaces nothing until its operation has succeeded.
  const Rotation = { ...rotation, Replaces: [], RetiredContents: [] };
  const Internal = { ...put.object.Internal, ...(isManaged && { VersionOf: Of }), Rotation };
  const object = { ...put.object, Internal } as Payload; // The copy keeps the type of the table `kind`.
  return { object, rotation, transaction: { preconditions, changes: [{ ...put, object } as Change] } };
}
