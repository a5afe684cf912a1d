/** Chooses the revision that `ruche rollback` deploys again. */

import {
  advise,
  equalCanonical,
  type RevisionRecord,
  type StoredStack,
  serviceModeKind,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { matchesRevision } from '../../revisions/compare.ts';
import { contentOf, deployedReplicas, latestRecord, nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { upgradedSince } from '../../revisions/upgraded-data.ts';
import { hasFailed } from './fallback.ts';

/**
 * Returns the revision that a manual rollback copies. By default, that is the last one that succeeded and differs from
 * the live services. Revisions that an earlier rollback has undone are skipped. A rollback that has just failed is
 * tried again.
 *
 * @throws {RucheError} `stack-conflict` if there is no such revision, or if the requested one is a removal.
 */
export function rollbackTarget(view: View, stack: StoredStack, requested: RevisionRecord | undefined): number {
  const { Spec } = stack;
  const target = requested ?? defaultRollbackTarget(view, stack);
  if (target !== undefined && target.Origin !== 'removal') return target.Number;
  const reason = advise`stack ${Spec.Name} has no earlier revision to roll back to; see "${{ Kind: 'list-revisions', Stack: Spec.Name }}"`;
  throw controlError('stack-conflict', { reason });
}

/** Reports whether `rollbackTarget` finds a revision if the user names none, and that revision can run and open the data. */
export function canRollBack(view: View, stack: StoredStack): boolean {
  const target = defaultRollbackTarget(view, stack);
  if (target === undefined || target.Origin === 'removal') return false;
  return hasItsPayloads(view, stack, target.Number) && upgradedSince(view, stack, target.Number).length === 0;
}

/** Reports whether the secrets and configs of a kept revision still exist. `docker stack rm` removes them. */
export function hasItsPayloads(view: View, stack: StoredStack, number: number): boolean {
  return contentOf(view, stack, number).Payloads.every(({ Kind, ID }) => view.get(Kind, ID) !== undefined);
}

/** Reports whether a revision has succeeded, or has stayed in use after its failure and become the fallback of a later one. */
export function hasWorked({ History }: StoredStack, record: RevisionRecord): boolean {
  return record.State === 'succeeded' || History.some(({ RollbackTo }) => RollbackTo === record.Number);
}

/** Returns the revision that a rollback restores if the user names none. */
export function defaultRollbackTarget(view: View, stack: StoredStack): RevisionRecord | undefined {
  const { CopyOf: attempted } = latestRecord(stack);
  if (attempted !== undefined && hasFailed(stack)) return stack.History.find((record) => record.Number === attempted);
  let rollback: RevisionRecord | undefined;
  let runningRelease: number | undefined;
  for (const record of stack.History.toReversed()) {
    // The user has rejected the revisions between a rollback and its target.
    if (record.Number > (rollback?.CopyOf ?? record.Number)) continue;
    const runsAsCopy = rollback?.State === 'succeeded' && rollback.CopyOf === record.Number;
    if (hasWorked(stack, record)) {
      const runs = runsAsCopy || record.Number === runningRelease || isRunning(view, stack, record.Number);
      if (!runs) return record;
      if (record.IsSetup) runningRelease = releaseUnder(stack, record);
    }
    if (record.Origin === 'rollback' && record.State !== 'rolled-back') rollback = record;
  }
  return undefined;
}

/** Returns the revision whose services a setup has kept. */
function releaseUnder({ History }: StoredStack, setup: RevisionRecord): number | undefined {
  return History.findLast((record) => record.Number < setup.Number && record.State !== 'rolled-back')?.Number;
}

/**
 * Reports whether the services run a revision. Scaling them since its deployment does not make them another release.
 */
function isRunning(view: View, stack: StoredStack, number: number): boolean {
  const content = contentOf(view, stack, number);
  if (matchesRevision(view, stack.Spec.Name, content)) return true;
  if (stack.Current === undefined || hasFailed(stack)) return false;
  // A deployment that changes only the number of replicas is a release.
  if (!equalCanonical(deployedReplicas(view, stack, number), deployedReplicas(view, stack, stack.Current)))
    return false;
  const live = servicesOfStack(view, stack.Spec.Name);
  const Services = content.Services.map((service) => {
    const Mode = live.get(nameOfSpec(service.Spec))?.Spec.Mode;
    const isScalable = Mode !== undefined && serviceModeKind({ Mode }) === serviceModeKind(service.Spec);
    return isScalable ? { ...service, Spec: { ...service.Spec, Mode } } : service;
  });
  return matchesRevision(view, stack.Spec.Name, { ...content, Services });
}
