import { equalCanonical } from '../../model/index.ts';
import type { AssignedTask } from './messages.ts';

/** Whether two assignments of a task ask the same of its node: all but the status, which the node told itself. */
export function isSameAssignment(a: AssignedTask, b: AssignedTask): boolean {
  return (
    a.DesiredState === b.DesiredState &&
    a.SpecVersion === b.SpecVersion &&
    a.ServiceID === b.ServiceID &&
    a.Slot === b.Slot &&
    equalCanonical(a.NetworksAttachments, b.NetworksAttachments) &&
    equalCanonical(a.GenericResources, b.GenericResources)
  );
}
