import type { Changed, View } from '../../../src/store/index.ts';
import { shortId } from './format-message.ts';

/** Formats a store change for the trace. Returns `undefined` for changes that are not worth tracing. */
export function formatChange(changed: Changed, view: View): string | undefined {
  switch (changed.table) {
    case 'task':
      return formatTaskChange(changed, view);
    case 'service': {
      const { before, after } = changed;
      const name = `service ${(after ?? before)?.Spec.Name}`;
      if (after === undefined) return `${name} removed`;
      const status =
        after.UpdateStatus === undefined ? '' : ` ${after.UpdateStatus.State}: ${after.UpdateStatus.Message}`;
      return `${name} v${after.Internal.SpecVersion}${before === undefined ? ' created' : ''}${status}`;
    }
    case 'node': {
      const { after } = changed;
      if (after === undefined || (changed.before?.Status === after.Status && changed.before.Spec === after.Spec))
        return undefined;
      return `node ${after.Description?.Hostname} ${after.Status.State} ${after.Spec.Availability}`;
    }
    case 'stack': {
      const { after } = changed;
      if (after === undefined) return `${changed.id} removed`;
      const { Phase, Services, Rollback = Services } = after.Deployment;
      const record = after.History.at(-1);
      const services = Rollback.map(({ Name, Action, State, Message = '' }) => `${Name} ${Action} ${State} ${Message}`);
      return `${changed.id} r${record?.Number} ${record?.State} ${Phase}: ${services.join('; ')}`;
    }
    case 'volumeRecord': {
      const name = `volume ${(changed.after ?? changed.before)?.Name} ${shortId(changed.id)}`;
      if (changed.after === undefined) return `${name} removed`;
      const { Hostname, Generation, State, Claims, Released, Problem } = changed.after;
      const details = [State, `${Claims.length} claims`, Released?.Reason, Problem].filter(Boolean);
      return `${name} on ${Hostname} g${Generation}: ${details.join(', ')}`;
    }
    case 'volumeOperation': {
      const { Phase = 'removed', Error: reason = '' } = changed.after?.Status ?? {};
      return `${changed.table} ${shortId(changed.id)} ${Phase} ${reason}`;
    }
    default:
      return undefined;
  }
}

function formatTaskChange(changed: Extract<Changed, { table: 'task' }>, view: View): string | undefined {
  const task = changed.after ?? changed.before;
  if (task === undefined) return undefined;
  const service = view.get('service', task.ServiceID)?.Spec.Name ?? shortId(task.ServiceID);
  const node = view.get('node', task.NodeID ?? '')?.Description?.Hostname ?? '-';
  const name = `task ${service}.${task.Slot > 0 ? task.Slot : node} ${shortId(task.ID)}`;
  if (changed.after === undefined) return `${name} deleted`;
  const { State, Err } = task.Status;
  return `${name} on ${node} v${task.Internal.SpecVersion}: ${State}, desired ${task.DesiredState}${Err === undefined ? '' : ` (${Err})`}`;
}
