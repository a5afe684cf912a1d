/**
 * Lets an update replace one slot first, and then the others together. See `mayReplaceTogether` for the services that qualify.
 *
 * The parallelism stays at one. Once a new task has passed its check, a slot no longer counts against it from the moment
 * that its new task has a node. The update therefore creates one task after the other for as long as each of them fits,
 * without waiting for any to start. A task that does not fit stops that sequence until the earlier ones have freed room.
 */

import { mayReplaceTogether, type Service } from '../../../model/index.ts';
import { hasCheck } from '../../replicas/state/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { rolloutPolicy } from './replace-slot.ts';
import type { Rollout } from './rollout.ts';

/** Bounds the extra tasks of a large service, which may have no reservations that tell whether they fit. */
export const MAX_SLOTS_TOGETHER = 32;

/** Returns the number of slots that count against the parallelism. */
export function busySlots(service: Service, rollout: Rollout, context: LoopContext): number {
  const { active } = rollout.progress;
  if (active >= MAX_SLOTS_TOGETHER || !isProven(service, rollout) || (context.rolloutSlowdown ?? 1) > 1) return active;
  return active - placedSlots(rollout);
}

/** Reports whether new tasks are starting beside their old ones, which are about to free room. */
export function expectsRoom({ Spec }: Service, rollout: Rollout): boolean {
  return mayReplaceTogether(Spec) && placedSlots(rollout) > 0;
}

/** Without a check, a task is ready as soon as its process exists, which says nothing about the release. */
function isProven(service: Service, rollout: Rollout): boolean {
  const { Spec, Internal } = service;
  if (!mayReplaceTogether(Spec) || rolloutPolicy(service).order !== 'start-first') return false;
  if (service.UpdateStatus?.State !== 'updating' || Internal.Rollout?.Failed.length !== 0) return false;
  return rollout.ready.size > 0 && (hasCheck(Spec) || Internal.ReleaseCheck !== undefined);
}

function placedSlots({ placed, progress }: Rollout): number {
  return placed.intersection(progress.starting).size;
}
