/** Decides the transaction that stores an operation, with the lock, the baselines and the deadline of a deployment. */
import {
  isJob,
  type OperationMember,
  type OperationSpec,
  type RotationSubject,
  type Service,
  type ServiceAction,
  type StackOperation,
  type StoredStack,
  stackId,
  stackOperationId,
  type VolumeStep,
} from '../../../../model/index.ts';
import type { Change, Precondition, Transaction, View } from '../../../../store/index.ts';
import { initialMeta, timeOfDay, type WriteContext } from '../../../runtime/write-context.ts';
import { allOf, unchanged } from '../../../runtime/writes.ts';
import type { Examinations } from '../comparison/examine.ts';
import { endFailingRestarts } from '../plan/submission/earlier-deployment.ts';
import { planComparison } from '../plan/submission/release-baselines.ts';
import { asRevisionService, type ServiceChange } from '../revisions/compare.ts';
import { nextOperationNumber, operationsInProgress } from '../revisions/deployments.ts';
import { busyStack } from '../revisions/errors.ts';
import { nameOfSpec, servicesOfStack, stackOfSpec } from '../revisions/lookup.ts';
import { findFaults } from '../revisions/readiness.ts';
import { hasNoWorkingReplica } from '../rollout/health-baseline.ts';
import { initialProgress } from '../rollout/progress.ts';

/** How long an operation may make no progress unless the user says otherwise. */
const DEFAULT_TIMEOUT_MS = 300_000;
/** The number of ended operations that are kept, so that clients can read their results. */
const KEPT_OPERATIONS = 100;

/** What an operation does to one service. */
export interface MemberPlan extends Omit<OperationMember, 'ID' | 'Name' | 'WasDown'> {
  readonly service: Service;
  readonly action: Extract<ServiceAction, 'none' | 'update' | 'restart' | 'run'>;
  /** The dependency with `restart: true` that causes this restart. */
  readonly trigger?: string;
}

export interface OperationRequest {
  readonly subject: { readonly Kind: 'restart' | 'restore' } | RotationSubject;
  readonly members: readonly MemberPlan[];
  /** The stacks to lock besides those of the members. */
  readonly stacks?: readonly string[];
  readonly steps?: readonly VolumeStep[];
  /** A write that commits together with the operation. */
  readonly preparation?: Transaction | undefined;
}

export interface OperationInputs extends WriteContext {
  readonly user: string | undefined;
  /** How long the operation may make no progress, in milliseconds. */
  readonly timeoutMs?: number | undefined;
  /** How the services behave now, which is the result of `planBaselineExamination` for the plan's changes. */
  readonly running?: Examinations | undefined;
}

export interface OperationSubmission {
  readonly number: number;
  readonly changes: readonly ServiceChange[];
  readonly transaction: Transaction;
}

/** @throws {RucheError} `stack-busy` or `operation-in-progress` if something else is changing the stacks or the services. */
export function submitOperation(view: View, request: OperationRequest, inputs: OperationInputs): OperationSubmission {
  const { subject, steps = [] } = request;
  const { now, user } = inputs;
  const ofMembers = request.members.flatMap(({ service }) => stackOfSpec(service.Spec) ?? []);
  const Stacks = [...new Set([...ofMembers, ...(request.stacks ?? [])])].sort();
  const stackLocks = Stacks.map((name) => lockStack(view, name, request));
  const endings = endFailingRestarts(view, findRivals(view, request, Stacks), Stacks, now);

  const members = subject.Kind === 'restore' ? [] : [...request.members, ...neighborsOf(view, request.members)];
  const changes = members.map(changeOf);
  const { baselines } = planComparison({ view, origin: 'deploy' }, undefined, changes, inputs);
  const Services = changes.map((change) => {
    const isExcused = change.action === 'none' || subject.Kind === 'rotation';
    const failing = isExcused && change.live ? findFaults(view, change.live, now).failing : undefined;
    const { Version: _mayChange, ...progress } = initialProgress(change, failing);
    const Baseline = baselines.get(change.name);
    return { ...progress, ...(Baseline && { Baseline }) };
  });
  const Members = members.map(({ service, action: _action, trigger: _trigger, ...member }) => {
    const wasDown = subject.Kind === 'rotation' && hasNoWorkingReplica(view, service, now);
    return { ...member, ID: service.ID, Name: nameOfSpec(service.Spec), ...(wasDown && { WasDown: true as const }) };
  });

  const number = nextOperationNumber(view);
  const ID = stackOperationId(number);
  const object: StackOperation = {
    ID,
    ...initialMeta(view, now),
    Spec: { Name: ID },
    Operation: {
      ...subject,
      Number: number,
      Stacks,
      ...(ofMembers.length < request.members.length && { HasOutsiders: true }),
      Members,
    },
    History: [
      { Number: 1, Origin: 'deploy', ...(user && { User: user }), CreatedAt: timeOfDay(view, now), State: 'deploying' },
    ],
    Deployment: {
      Phase: 'rollout',
      Services,
      TimeoutMs: inputs.timeoutMs ?? DEFAULT_TIMEOUT_MS,
      ProgressAt: now,
      ...(steps.length > 0 && { VolumeSteps: { Remaining: steps, Started: [] } }),
    },
    Internal: { Revision: 0 },
  };
  const creation: Transaction = {
    preconditions: [{ kind: 'absent', table: 'operation', id: ID }, ...stackLocks],
    changes: [{ kind: 'put', table: 'operation', object }, ...expiredOperations(view, number)],
  };
  return { number, changes, transaction: allOf([creation, ...endings, ...[request.preparation ?? []].flat()]) };
}

function lockStack(view: View, name: string, request: OperationRequest): Precondition {
  const stack = view.get('stack', stackId(name));
  if (stack === undefined) return { kind: 'absent', table: 'stack', id: stackId(name) };
  if (stack.Deployment.Phase === 'ended') return unchanged('stack', stack);
  if (!canRunBeside(stack, request)) throw busyStack(view, stack);
  return { kind: 'exists', table: 'stack', id: stack.ID };
}

/** A release can wait for hours for its canary, or for a database that needs a restart. It allows those of services that it only watches. */
function canRunBeside({ Deployment }: StoredStack, { subject, members }: OperationRequest): boolean {
  if (subject.Kind !== 'restart' || Deployment.Data !== undefined || Deployment.VolumeSteps !== undefined) return false;
  const busy = Deployment.Services.filter(({ Action, State }) => Action !== 'none' || State === 'waiting');
  return members.every(({ service }) => busy.every(({ Name }) => Name !== service.Spec.Name));
}

/** Returns the operations that cannot run beside a new one. Restarts and rotations of different services can. */
function findRivals(view: View, { subject, members }: OperationRequest, stacks: readonly string[]): StackOperation[] {
  const names = new Set(members.filter(({ action }) => action !== 'none').map(({ service }) => service.Spec.Name));
  const seriesOf = (spec: OperationRequest['subject'] | OperationSpec) =>
    spec.Kind === 'rotation' ? `${spec.Payload} ${spec.Rotation.Of}` : undefined;
  return operationsInProgress(view).filter(({ Operation: other, Deployment }) => {
    if (subject.Kind === 'restore' || other.Kind === 'restore')
      return other.Stacks.some((name) => stacks.includes(name));
    if (subject.Kind === 'rotation' && seriesOf(other) === seriesOf(subject)) return true;
    return Deployment.Services.some(({ Name, Action }) => Action !== 'none' && names.has(Name));
  });
}

/**
 * Returns the other services of the members' stacks, which must work afterward as well as they did before. A wrong
 * password in a back end breaks the site in front of it.
 */
function neighborsOf(view: View, members: readonly MemberPlan[]): MemberPlan[] {
  const byStack = Map.groupBy(members, ({ service }) => stackOfSpec(service.Spec));
  return [...byStack].flatMap(([stack, own]) => {
    const last = own.filter((member) => !own.some(({ DependsOn }) => isAwaitedIn(DependsOn, member)));
    const DependsOn = last.map(
      ({ service }) => ({ Service: nameOfSpec(service.Spec), Condition: 'completed' }) as const,
    );
    const isDeploying = (view.get('stack', stackId(stack ?? ''))?.Deployment.Phase ?? 'ended') !== 'ended';
    const others = stack === undefined || isDeploying ? [] : [...servicesOfStack(view, stack).values()];
    // A canary can wait for its promotion indefinitely.
    const watched = others.filter(({ Spec, Internal }) => !isJob(Spec) && Internal.Canary === undefined);
    return watched
      .filter(({ ID }) => own.every(({ service }) => service.ID !== ID))
      .map((service): MemberPlan => ({ service, action: 'none', DependsOn }));
  });
}

function isAwaitedIn(dependencies: MemberPlan['DependsOn'], { service }: MemberPlan): boolean {
  return dependencies.some(({ Service, Condition }) => Service === service.Spec.Name && Condition === 'completed');
}

function changeOf({ service: live, action }: MemberPlan): ServiceChange {
  return {
    name: nameOfSpec(live.Spec),
    action,
    startsTasks: action !== 'none',
    live,
    desired: asRevisionService(live),
  };
}

function expiredOperations(view: View, newest: number): Change[] {
  const ended = [...view.list('operation')].filter(({ Deployment }) => Deployment.Phase === 'ended');
  const expired = ended.filter(({ Operation }) => Operation.Number <= newest - KEPT_OPERATIONS);
  return expired.map(({ ID }) => ({ kind: 'remove', table: 'operation', id: ID }));
}
