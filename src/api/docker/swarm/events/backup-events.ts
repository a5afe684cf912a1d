import { changedOperation, stackOf } from '../../../../control/index.ts';
import {
  changesNode,
  hasOperationEnded,
  nameOf,
  OPERATION_NOUNS,
  STACK_LABEL,
  type VolumeOperation,
  volumesOfOperation,
} from '../../../../model/index.ts';
import type { Changed, View } from '../../../../store/index.ts';
import type { EventSubject } from './swarm-events.ts';

/** The types are part of the API, so they differ from the words that people read. */
const EVENT_TYPES = { ...OPERATION_NOUNS, upload: 'restore', conversion: 'conversion', upgrade: 'conversion' } as const;

/** Returns an event if a change records the end of a backup, or the start or the end of a volume operation. */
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
  const { before, after } = changedOperation(changed) ?? {};
  return after && operationEvent(before, after);
}

function operationEvent(before: VolumeOperation | undefined, after: VolumeOperation): EventSubject | undefined {
  const { ID, Status } = after;
  const { Source, Target, Stack } = after.Spec;
  const type = EVENT_TYPES[Source.Kind];
  const details: Record<string, string> = changesNode(Source)
    ? { name: Source.Replica, source: Source.Hostname, target: Target.Hostname }
    : { name: volumesOfOperation(after).join(','), node: Target.Hostname };
  if (before === undefined) return event(type, 'start', ID, Stack, details);
  if (hasOperationEnded(before) || !hasOperationEnded(after)) return undefined;
  if (Status.Phase === 'complete') return event(type, 'complete', ID, Stack, details);
  return event(type, 'fail', ID, Stack, { ...details, error: Status.Error ?? '' });
}

function event(Type: string, Action: string, ID: string, stack: string | undefined, details: Record<string, string>) {
  return { Type, Action, Actor: { ID, Attributes: { ...details, ...(stack && { [STACK_LABEL]: stack }) } } };
}
