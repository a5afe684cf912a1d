/**
 * Remembers a failed release that stays in place, until a deployment with its services succeeds. Its damage therefore never
 * counts as "already broken", even if a deployment of other services has succeeded meanwhile, as for `ruche run`.
 */
import type { StoredStack, UnprovenService } from '../../../../../model/index.ts';
import { latestRecord } from '../../revisions/lookup.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { hasFailed } from '../rollback/fallback.ts';

/** Returns the services that a failed release has left behind, as the next deployment stores them. */
export function unprovenServices(
  { origin, kept = new Set() }: Pick<ProposedRevision, 'origin' | 'kept'>,
  stored: StoredStack | undefined,
): UnprovenService[] {
  if (stored === undefined || origin === 'removal') return [];
  const services = leftBehindBy(stored);
  // A partial deployment is not blamed for a failed release of which it leaves a part alone.
  const leavesRemains = services.some(({ Name, IsChanged }) => IsChanged && kept.has(Name));
  return services.map(({ IsLeftOut: _earlier, ...service }) =>
    leavesRemains && kept.has(service.Name) ? { ...service, IsLeftOut: true } : service,
  );
}

/** Reports whether a deployment without changes may report the stack as up to date, instead of verifying it again. */
export function hasNothingToProve(stored: StoredStack | undefined, unproven: readonly UnprovenService[]): boolean {
  return stored !== undefined && !hasFailed(stored) && unproven.every(({ IsLeftOut }) => IsLeftOut);
}

function leftBehindBy(stored: StoredStack): readonly UnprovenService[] {
  const { Services, Unproven = [] } = stored.Deployment;
  if (latestRecord(stored).State === 'succeeded') return Unproven.filter(({ IsLeftOut }) => IsLeftOut);
  if (!hasFailed(stored)) return Unproven;
  return Services.map(({ Name, Action, Baseline }) => {
    const earlier = Unproven.find((service) => service.Name === Name);
    if (earlier?.IsLeftOut) return earlier;
    const isChanged = Action !== 'none' || earlier?.IsChanged;
    return { Name, ...(isChanged && { IsChanged: true }), ...(Baseline && { Baseline }) };
  });
}
