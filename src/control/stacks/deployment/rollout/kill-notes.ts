import {
  type ContainerSpec,
  clockOffsetMs,
  equalCanonical,
  parseInstant,
  type StoredStack,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { findLastKill } from '../../../replicas/state/index.ts';
import { latestRecord, withLatestRecord } from '../revisions/lookup.ts';

const MAX_NAMED_SERVICES = 5;

/**
 * Adds a note to the result of a deployment for each service whose old task had to be killed.
 *
 * A deployment does not wait for an old task that stops after its replacement has started. The kill of that task is
 * therefore reported by the next deployment, unless that one changes how the service stops.
 */
export function withKillNotes(view: View, stack: StoredStack): StoredStack {
  const { CreatedAt, Notes = [] } = latestRecord(stack);
  const startedAt = (parseInstant(CreatedAt) ?? 0) - clockOffsetMs(view);
  const updated = stack.Deployment.Services.filter(({ Action }) => Action === 'update');
  const notes = updated.flatMap(({ Name }) => {
    const [service] = view.byName('service', Name);
    const kill = service && findLastKill(view, service);
    if (service === undefined || kill === undefined) return [];
    const { AppliedAt, SpecVersion } = kill.task.Internal;
    if (AppliedAt >= startedAt) return `An old task of ${Name} was ${kill.description}.`;
    const earlier = stopSettings(view.template(service.ID, SpecVersion)?.Spec.ContainerSpec);
    const isUnchanged = equalCanonical(earlier, stopSettings(service.Spec.TaskTemplate?.ContainerSpec));
    return isUnchanged ? `After the previous release, an old task of ${Name} was ${kill.description}.` : [];
  });
  if (notes.length === 0) return stack;
  return withLatestRecord(stack, { Notes: [...Notes, ...notes.slice(0, MAX_NAMED_SERVICES)] });
}

function stopSettings({ Init, StopSignal, StopGracePeriod }: ContainerSpec = {}) {
  return { Init, StopSignal, StopGracePeriod };
}
