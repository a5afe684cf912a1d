/** Creates, renews and ends the records of clones. */
import type { Instant, Random } from '../../../base/index.ts';
import {
  CLONE_LEASE_MS,
  type Clone,
  type CloneOutcome,
  type CloneStatus,
  cloneId,
  cloneStackName,
  isCloneOutcome,
  parentStackOf,
  stackOfClone,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { cloneImpossible } from './errors.ts';
import type { CloneNames, PlannedClone } from './plans.ts';

/** Each clone takes subnets from the cluster's pool, and an operator needs no privilege for one. */
export const MAX_ACTIVE_CLONES = 5;
const MAX_MESSAGE_CHARACTERS = 1_000;

export const isActive = ({ Status }: Clone): boolean => !isCloneOutcome(Status.State);

/** Returns the records of a stack's clones, oldest first. */
export function clonesOf(view: View, stack: string): Clone[] {
  return [...view.find('clone', 'stack', stack)].sort((a, b) => a.Status.StartedAt - b.Status.StartedAt);
}

/** @throws {RucheError} `clone-impossible` if the stack cannot have clones. */
export function newCloneNames(Stack: string, random: Random): CloneNames {
  if (parentStackOf(Stack) !== undefined) throw cloneImpossible(`${Stack} is itself a temporary copy of a stack`);
  const Name = cloneStackName(
    Stack,
    random
      .below(2 ** 24)
      .toString(16)
      .padStart(6, '0'),
  );
  if (stackOfClone(Name) !== Stack) throw cloneImpossible(`the name of the stack ${Stack} is too long for a clone`);
  return { Name, Stack };
}

export interface CloneRequest {
  readonly spec: Clone['Spec'];
  /** A drill has no plan yet. */
  readonly planned?: PlannedClone;
  /** Ends the clone immediately as inconclusive, so that the list of results has the reason. */
  readonly obstacle?: string;
  readonly principal?: string | undefined;
  readonly hasLease: boolean;
}

/** @throws {RucheError} `clone-impossible` at the limit of the stack */
export function cloneCreation(view: View, request: CloneRequest, now: Instant): Transaction {
  const { spec: Spec, planned, obstacle, principal, hasLease } = request;
  if (clonesOf(view, Spec.Stack).filter(isActive).length >= MAX_ACTIVE_CLONES)
    throw cloneImpossible(`${Spec.Stack} already has ${MAX_ACTIVE_CLONES} clones; wait until one of them has ended`);
  const Snapshots = planned?.plan.Stages.flatMap((stage) => stage.Snapshots) ?? [];
  const clone: Clone = {
    ID: cloneId(Spec.Name),
    ...initialMeta(view, now),
    Spec,
    Status: { State: 'requested', Stage: 0, StartedAt: now, Snapshots, Notes: planned?.notes ?? [], Results: [] },
    Internal: {
      Revision: 0,
      ...(principal !== undefined && { Principal: principal }),
      ...(hasLease && { ExpiresAt: now + CLONE_LEASE_MS }),
      ...(planned && { Plan: planned.plan }),
    },
  };
  const object = obstacle === undefined ? clone : ended(clone, 'inconclusive', obstacle, now);
  return {
    preconditions: [{ kind: 'absent', table: 'clone', id: clone.ID }],
    changes: [{ kind: 'put', table: 'clone', object }],
  };
}

export function withStatus(clone: Clone, fields: Partial<CloneStatus>): Clone {
  return { ...clone, Status: { ...clone.Status, ...fields } };
}

export function statusUpdate(clone: Clone, fields: Partial<CloneStatus>): Transaction {
  return putIfUnchanged('clone', withStatus(clone, fields));
}

function ended(clone: Clone, State: CloneOutcome, message: string | undefined, EndedAt: Instant): Clone {
  const { Plan: _plan, ExpiresAt: _lease, ...Internal } = clone.Internal;
  const Message = message?.slice(0, MAX_MESSAGE_CHARACTERS).toWellFormed();
  return withStatus({ ...clone, Internal }, { State, EndedAt, ...(Message && { Message }) });
}

/** Returns the write that gives a clone its outcome. The loop then removes its stack. */
export function cloneEnd(clone: Clone, outcome: CloneOutcome, message: string | undefined, now: Instant): Transaction {
  return putIfUnchanged('clone', ended(clone, outcome, message, now));
}

/** Returns the write that keeps a clone with a lease for another `CLONE_LEASE_MS`. */
export function cloneRenewal(clone: Clone, now: Instant): Transaction {
  if (clone.Internal.ExpiresAt === undefined) return { preconditions: [], changes: [] };
  return putIfUnchanged('clone', { ...clone, Internal: { ...clone.Internal, ExpiresAt: now + CLONE_LEASE_MS } });
}
