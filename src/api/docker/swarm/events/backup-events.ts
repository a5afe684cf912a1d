import { stackOf } from '../../../../control/index.ts';
import { isMoveFinished, nameOf, STACK_LABEL, type VolumeMove } from '../../../../model/index.ts';
import type { Changed, View } from '../../../../store/index.ts';
import type { EventSubject } from './swarm-events.ts';

/** Returns an event if a change records the end of a backup, or the start or the end of a restore or a move. */
export function backupEvent(changed: Changed, view: View): EventSubject | undefined {
  if (changed.table === 'backupRecord' && changed.after !== undefined) {
    const { Subject, Attempt, Snapshots } = changed.after.Spec;
    if (Attempt === undefined || Attempt.FinishedAt === changed.before?.Spec.Attempt?.FinishedAt) return undefined;
    const service = view.get('service', Subject);
    const name = service === undefined ? Subject : nameOf('service', service);
    const stack = service && stackOf(service);
    if (Attempt.Error !== undefined) return event('backup', 'fail', Subject, stack, { name, error: Attempt.Error });
    const bytes = String(Snapshots.reduce((sum, { SizeBytes }) => sum + SizeBytes, 0));
    return event('backup', 'complete', Subject, stack, { name, bytes });
  }
  if (changed.table === 'volumeMove') return changed.after && moveEvent(changed.before, changed.after);
  if (changed.table !== 'volumeRestore' || changed.after === undefined) return undefined;
  const { ID, Spec, Status } = changed.after;
  const details = { name: Spec.Volumes.map(({ Volume }) => Volume.Name).join(','), node: Spec.Hostname };
  if (changed.before === undefined) return event('restore', 'start', ID, Spec.Stack, details);
  if (Status.Phase === changed.before.Status.Phase) return undefined;
  if (Status.Phase === 'complete') return event('restore', 'complete', ID, Spec.Stack, details);
  if (Status.Phase !== 'failed') return undefined;
  return event('restore', 'fail', ID, Spec.Stack, { ...details, error: Status.Error ?? '' });
}

function moveEvent(before: VolumeMove | undefined, after: VolumeMove): EventSubject | undefined {
  const { ID, Spec, Status } = after;
  const details = { name: Spec.Replica, source: Spec.Source.Hostname, target: Spec.Target.Hostname };
  if (before === undefined) return event('move', 'start', ID, Spec.Stack, details);
  if (isMoveFinished(before) || !isMoveFinished(after)) return undefined;
  if (Status.Phase === 'complete') return event('move', 'complete', ID, Spec.Stack, details);
  return event('move', 'fail', ID, Spec.Stack, { ...details, error: Status.Error ?? '' });
}

function event(Type: string, Action: string, ID: string, stack: string | undefined, details: Record<string, string>) {
  return { Type, Action, Actor: { ID, Attributes: { ...details, ...(stack && { [STACK_LABEL]: stack }) } } };
}
