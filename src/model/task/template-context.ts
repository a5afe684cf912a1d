import type { TemplateContext } from '../../go-template/index.ts';
import type { NodeId } from '../ids.ts';
import { taskDisplayName } from '../names.ts';
import type { NodeDescription } from '../node/node.ts';
import type { TaskTemplate } from '../spec/task-template.ts';
import type { Task } from './task.ts';

/**
 * Returns the values that the templates in a task's spec can refer to. `HasSlot` distinguishes slot 0 of a replicated job
 * from a global task, whose slot is its node's ID. A one-off task gets the service and the slot of the replica that it stands in for.
 */
export function taskTemplateContext(
  {
    ID,
    ServiceID,
    Slot,
    NodeID,
    HasSlot,
  }: Pick<Task, 'ID' | 'ServiceID' | 'Slot'> & { readonly NodeID: NodeId; readonly HasSlot?: boolean | undefined },
  { ServiceName, ServiceLabels = {}, RunOf }: TaskTemplate,
  { Hostname = '', Platform }: NodeDescription,
): TemplateContext {
  const ownSlot = Slot === 0 && !HasSlot ? undefined : Slot;
  const replica = RunOf ?? { ID: ServiceID, Name: ServiceName, Labels: ServiceLabels, Slot: ownSlot };
  return {
    Service: { ID: replica.ID, Name: replica.Name, Labels: replica.Labels },
    Node: { ID: NodeID, Hostname, Platform: { Architecture: Platform?.Architecture ?? '', OS: Platform?.OS ?? '' } },
    Task: {
      ID,
      Name: taskDisplayName({ ID, Slot, NodeID, ServiceName }),
      Slot: String(replica.Slot ?? NodeID),
    },
  };
}
