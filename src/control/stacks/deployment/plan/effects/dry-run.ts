/** Finds the errors and warnings of the writes of a deployment before it starts. */

import { RucheError } from '../../../../../base/index.ts';
import { checkPassthrough } from '../../../../../model/index.ts';
import { type Change, checkFeatureLevel } from '../../../../../store/index.ts';
import { affinityWarnings } from '../../../../placement/groups/index.ts';
import { StagedView } from '../../../../runtime/staged-view.ts';
import { type Warning, type WriteContext, warningsAbout } from '../../../../runtime/write-context.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { about } from '../../revisions/errors.ts';
import { removedFirst } from '../../revisions/volume-handover.ts';
import { portReleases } from '../../rollout/port-handover.ts';
import { plannedRouteOwners } from '../../rollout/route-order.ts';
import { CLAIM_CONFLICTS } from '../../rollout/update-services.ts';
import { writeService } from '../../rollout/write-service.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

/**
 * How often the dry run retries a write whose port or route another service has yet to release. The limit bounds the
 * cost of a request.
 */
const MAX_DRY_RUN_ROUNDS = 3;

/**
 * Decides all writes of a deployment on a copy of the state, so that a conflict is found before anything has changed.
 *
 * @returns The warnings of the writes, and the sizes of the canaries that they start.
 */
export function dryRunWrites(
  { view, origin }: ProposedRevision,
  changes: readonly ServiceChange[],
  context: WriteContext,
) {
  checkPassthrough(changes.flatMap(({ desired }) => desired?.Spec ?? []));
  const staged = new StagedView(view);
  const stage = (change: Change) => staged.add({ preconditions: [], changes: [change] });
  for (const { live } of removedFirst(changes))
    if (live !== undefined) stage({ kind: 'remove', table: 'service', id: live.ID });
  const warnings: Warning[] = [];
  const routeOwners = plannedRouteOwners(changes.flatMap(({ desired }) => desired ?? []));
  const canaries = new Map<string, number>();
  const releases = portReleases(changes);
  const write = (change: ServiceChange) => {
    const { name, action, live, desired } = change;
    if (desired === undefined) return;
    const isReplaced = action === 'replace' && live !== undefined;
    if (isReplaced) stage({ kind: 'remove', table: 'service', id: live.ID });
    const isRollback = origin === 'rollback' || releases.includes(change);
    const request = { live: isReplaced ? undefined : live, desired, restarts: false, isRollback };
    const written = about(`service ${name}`, () => writeService(staged, { ...request, routeOwners }, context));
    const put = { kind: 'put', table: 'service', object: written.service } as const;
    about(`service ${name}`, () => checkFeatureLevel(view, { preconditions: [], changes: [put] }));
    const { Canary } = written.service.Internal;
    if (Canary !== undefined && !isRollback) canaries.set(name, Canary.Slots.length);
    // An affinity rule that matches nothing yet may name a service that is written later.
    warnings.push(...written.warnings.filter(({ code }) => code !== 'affinity-unmatched'));
    // The allocator will release the ports that the new spec no longer publishes.
    const { Endpoint: _allocated, ...object } = written.service;
    stage({ kind: 'put', table: 'service', object });
  };

  const written = changes.filter(({ action }) => action !== 'none' && action !== 'remove');
  let remaining = [...releases, ...written];
  // A service can claim a port or a route that a later write releases, so a conflict is tried again in the next round.
  for (let round = 1; remaining.length > 0; round++) {
    const blocked: ServiceChange[] = [];
    for (const change of remaining) {
      try {
        write(change);
      } catch (error) {
        if (!(error instanceof RucheError) || !CLAIM_CONFLICTS.includes(error.code)) throw error;
        if (round === MAX_DRY_RUN_ROUNDS) throw error;
        blocked.push(change);
      }
    }
    remaining = blocked;
  }
  for (const { name, desired } of written)
    warnings.push(...warningsAbout(name, { 'affinity-unmatched': affinityWarnings(staged, desired?.Spec ?? {}) }));
  return { warnings, canaries };
}
